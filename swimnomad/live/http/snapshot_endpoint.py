"""/v1/operator/snapshot: backups of the replicated state.

Source: nomad v1.0.4, command/agent/operator_endpoint.go, SnapshotRequest.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from swimnomad.live.http.calls import GZIP, Call, HttpAnswer
from swimnomad.live.http.declared import make_request, meta_headers
from swimnomad.nomad.api.operators import OperatorSnapshotRestore, OperatorSnapshotSave

if TYPE_CHECKING:
    from swimnomad.nomad.agent import Agent


async def snapshot(agent: Agent, call: Call) -> object:
    """Save a snapshot (GET, with its checksum in the `Digest` header) or restore one (PUT)."""
    if call.method == "GET":
        saved = await agent.ask(make_request(OperatorSnapshotSave, agent, call))
        headers = {**meta_headers(saved), "digest": saved.digest}
        return HttpAnswer(200, saved.archive, GZIP, headers)
    request = make_request(OperatorSnapshotRestore, agent, call, archive=call.body)
    restored = await agent.ask(request)
    return HttpAnswer(headers=meta_headers(restored))


async def admit(agent: Agent, call: Call) -> None:
    """Reject an unauthorised upload early, unless another region has to check the token."""
    request = make_request(OperatorSnapshotRestore, agent, call)
    if request.region == agent.config.region:
        await agent.access.check(request)
