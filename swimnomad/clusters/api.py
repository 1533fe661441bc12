"""The HTTP client through which scenarios control real agents."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any
from urllib.parse import quote

import httpx
import msgspec
import trio

from swimnomad.base.fault_json import fault_to_json
from swimnomad.base.faults import LinkFault
from swimnomad.errors import OperationError
from swimnomad.live.runtime.nurseries import plain_nursery

HTTP_TIMEOUT = 10.0


class AgentApi:
    """A single HTTP client for the APIs of all agents in a run."""

    def __init__(self, client: httpx.AsyncClient) -> None:
        self.client = client

    async def request(
        self,
        method: str,
        url: str,
        query: Mapping[str, Sequence[str]] | None = None,
        content: bytes | None = None,
    ) -> Any:  # noqa: ANN401 - JSON
        """Send a request, and return the decoded JSON response or None if it is empty.

        Raises:
            OperationError: If the request fails or the status is not 200.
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
        """Add a fault to the shim between an agent and its sockets.

        Args:
            url: Base URL of an agent that was started with `--allow-faults`.
            name: Name of the fault. It replaces any fault with the same name.
            fault: The effect on the agent's UDP and TCP traffic.

        Raises:
            OperationError: If the request fails.
        """
        await self.request("PUT", _fault_url(url, name), content=fault_to_json(fault))

    async def clear_fault(self, url: str, name: str) -> None:
        """Remove a fault from the shim; see `set_fault`."""
        await self.request("DELETE", _fault_url(url, name))


@asynccontextmanager
async def opened_api() -> AsyncIterator[tuple[AgentApi, trio.Nursery]]:
    """Yield an API client, and a nursery whose tasks are cancelled at the end."""
    limits = httpx.Limits(max_connections=None, max_keepalive_connections=0)
    async with (
        httpx.AsyncClient(timeout=HTTP_TIMEOUT, limits=limits, trust_env=False) as client,
        plain_nursery() as nursery,
    ):
        yield AgentApi(client), nursery
        nursery.cancel_scope.cancel()


def _fault_url(url: str, name: str) -> str:
    return f"{url}/v1/swimnomad/faults/{quote(name, safe='')}"
