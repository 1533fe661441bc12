"""What a scenario asks of real agents over HTTP."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import quote

import httpx
import msgspec

from swimnomad.base.faults import LinkFault, fault_to_json
from swimnomad.errors import OperationError


class AgentApi:
    """The HTTP API of all agents of a run, through one client."""

    def __init__(self, client: httpx.AsyncClient) -> None:
        self.client = client

    async def request(
        self,
        method: str,
        url: str,
        query: Mapping[str, Sequence[str]] | None = None,
        content: bytes | None = None,
    ) -> Any:  # noqa: ANN401 - JSON
        """What an agent answers, decoded; None if it answers nothing.

        Raises:
            OperationError: If it does not answer, or not with success.
        """
        try:
            answer = await self.client.request(method, url, params=query or {}, content=content)
        except httpx.HTTPError as error:
            text = f"{method} {url}: {error or type(error).__name__}"
            raise OperationError(text, may_have_happened=method != "GET") from None
        if answer.status_code != 200:
            text = f"{method} {url}: {answer.status_code} {answer.text[:200]}"
            raise OperationError(text, may_have_happened=False)
        return msgspec.json.decode(answer.content) if answer.content.strip() else None

    async def set_fault(self, url: str, name: str, fault: LinkFault) -> None:
        """Put a fault into the shim between an agent and its sockets.

        Args:
            url: Of the agent, without a path; it was started with faults allowed.
            name: Of the fault; one of that name is replaced.
            fault: What happens to its datagrams and streams.

        Raises:
            OperationError: As `request`.
        """
        await self.request("PUT", _fault_url(url, name), content=fault_to_json(fault))

    async def clear_fault(self, url: str, name: str) -> None:
        """Remove a fault from the shim; see `set_fault`."""
        await self.request("DELETE", _fault_url(url, name))


def _fault_url(url: str, name: str) -> str:
    return f"{url}/v1/swimnomad/faults/{quote(name, safe='')}"
