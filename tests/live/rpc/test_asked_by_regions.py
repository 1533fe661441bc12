"""ACL replication requests from a real Nomad leader in another region, with Go field names."""

from typing import Any

import msgpack  # type: ignore[import-untyped]

from swimnomad.live.rpc.methods import AgentMethods
from swimnomad.nomad.state.commands import UpsertPolicies, UpsertTokens
from swimnomad.nomad.state.records import MANAGEMENT
from tests.agent_world import PEER
from tests.nomad.consensus_fakes import apply
from tests.nomad.request_support import region
from tests.nomad.state.state_support import policy, token

MANAGER = token(1, type=MANAGEMENT, policies=(), is_global=True)


async def test_nomad_can_replicate_policies_and_global_tokens() -> None:
    found = await region(acl_enabled=True, enforced=True)
    apply(found.state, UpsertTokens((MANAGER, token(2), token(3, is_global=True))))
    apply(found.state, UpsertPolicies((policy(),)))
    methods = AgentMethods(found.agents[0].agent)

    async def ask(method: str, **fields: Any) -> Any:
        asked = {"Region": "global", "AllowStale": True, "AuthToken": MANAGER.secret_id, **fields}
        arguments = msgpack.packb(asked, use_bin_type=False)
        reply = await methods.answer(method, arguments, PEER)
        # Go encodes digests as strings.
        return msgpack.unpackb(reply, unicode_errors="surrogateescape")

    listed = await ask("ACL.ListTokens", GlobalOnly=True, MinQueryIndex=0)
    accessors = [each["AccessorID"] for each in listed["Tokens"]]
    assert accessors == [MANAGER.accessor_id, token(3).accessor_id]
    assert listed["Index"] == 1
    fetched = await ask("ACL.GetTokens", AccessorIDS=accessors, MinQueryIndex=0)
    copied = fetched["Tokens"][token(3).accessor_id]
    assert (copied["SecretID"], copied["Global"]) == (token(3).secret_id, True)
    assert copied["Hash"] == listed["Tokens"][1]["Hash"]

    listed = await ask("ACL.ListPolicies", MinQueryIndex=1)
    names = [each["Name"] for each in listed["Policies"]]
    fetched = await ask("ACL.GetPolicies", Names=names, MinQueryIndex=listed["Index"] - 1)
    assert fetched["Policies"]["reader"]["Rules"] == policy().rules
