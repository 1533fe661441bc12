"""Writes to an attached cluster under a prefix, by which its ledger can remove the writes."""

import secrets

from msgspec.structs import replace

from swimnomad.clusters.ledger import Ledger
from swimnomad.clusters.program_node import ProgramNode
from swimnomad.clusters.written_data import keys_url
from swimnomad.features.servers.history import TokenAnswer, TokenRequest
from swimnomad.features.servers.token_calls import ask_for_keys, ask_for_tokens


class AttachedWrites:
    """The requests of one run's clients."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._prefix = ""
        """The prefix of everything that this run writes."""
        self._fence = ""
        """The first token that this run has created."""

    async def send_request(self, node: ProgramNode, request: TokenRequest) -> TokenAnswer:
        """Send a client's request to a node. It sees only what was stored under the prefix.

        A fault can delay a write until the prefix has been removed. Consul then rejects it, because
        the fence no longer exists.
        """
        if not self._prefix:
            self._prefix = f"swimnomad-{secrets.token_hex(4)}"
            with self._ledger.edit() as faults:
                faults.written.add(self._prefix)
        if url := keys_url(node, self._prefix):
            answer = await ask_for_keys(node.client, url, request, fence=self._fence)
        else:
            answer = await _ask_for_prefixed_tokens(node, request, self._prefix)
        if request.action == "create" and not self._fence:
            self._fence = answer.accessor
        return answer


async def _ask_for_prefixed_tokens(
    node: ProgramNode, request: TokenRequest, prefix: str
) -> TokenAnswer:
    prefixed = replace(request, name=f"{prefix}-{request.name}")
    answer = await ask_for_tokens(node.client, node.http_url, prefixed, policy=prefix)
    ours = [name for name in answer.names if name.startswith(prefix)]
    return replace(answer, names=tuple(name.removeprefix(f"{prefix}-") for name in ours))
