"""RPCs from a client agent to its servers, with retries and failover.

Source: nomad v1.0.4, client/rpc.go, RPC; client/client.go.
"""

import logging
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from functools import partial

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.api.events import Streamed
from swimnomad.nomad.api.operations import Read, Request
from swimnomad.nomad.api.status import StatusPing
from swimnomad.nomad.client.server_list import ServerList, resolve_servers
from swimnomad.nomad.gossip.joining import BadAddress
from swimnomad.nomad.interfaces.failures import (
    NO_LEADER,
    RequestFailed,
    cannot_forward,
    errors_text,
    no_servers,
)
from swimnomad.nomad.interfaces.remote import Pieces, Remote, RemoteStreamFailed
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.timings import HOLD_TIME, PAUSE_MAX

logger = logging.getLogger("swimnomad.client.server_mgr")

REBALANCE_MIN = 300.0
REBALANCE_MAX = 600.0
"""Bounds in seconds on the random interval between rebalances of the server list."""
BLOCK_MAX = 300.0
"""Maximum and default wait time of a blocking query, in seconds."""


class KnownServers:
    """A client agent's server list, and the RPCs that it sends to those servers.

    Configured host names are resolved on first use. As in Nomad, names that do not resolve are
    skipped. If no server is reachable, the names are resolved again, because a replacement server
    may have a new address.
    """

    def __init__(
        self,
        written: Sequence[str],
        region: str,
        services: Services,
        resolved: ServerList | None = None,
    ) -> None:
        """Start with the configured servers, each given as `host` or `host:port`.

        `resolved` is their list, if it is in use already.
        """
        self._region = region
        self._services = services
        self._written = tuple(written)
        self._unresolved = () if resolved else self._written
        self._list = resolved or ServerList((), services.rng)

    @property
    def known(self) -> Sequence[Address]:
        """The servers resolved so far, in order of preference."""
        return self._list.in_order

    def use(self, servers: Iterable[Address]) -> None:
        """Replace the list with the addresses that the servers reported."""
        self._unresolved = ()
        self._list.replace(servers)

    def pass_over(self) -> None:
        """Move the first server to the end of the list because it is too slow to respond."""
        if self.known:
            self._list.note_failure(self.known[0])

    async def addresses(self) -> list[str]:
        """Return the sorted addresses of all known servers, reachable or not."""
        return sorted(map(str, (await self._resolved()).in_order))

    async def ask[Reply](self, request: Request[Reply]) -> Reply:
        """Send a request to the first reachable server.

        An unreachable server cannot have executed the request, so the next one is tried
        immediately, each at most once. If the region has no leader, the request is retried for a
        limited time. Reads are also retried after a lost connection. Other errors are final.

        Raises:
            OperationError: There are no servers, or the last attempt failed.
        """
        known, remote = await self._resolved(), self._remote
        deadline = self._services.now() + HOLD_TIME + _time_to_block(request)
        unreached: set[Address] = set()
        while True:
            left = [server for server in known.in_order if server not in unreached]
            if not left:
                self._unresolved = self._written
                raise no_servers()
            try:
                return await remote.ask(left[0], self._region, request)
            except OperationError as error:
                known.note_failure(left[0])
                text = str(error)
                logger.warning("error performing RPC to server %s: %s", left[0], text)
                if text.startswith(_NOT_REACHED):
                    unreached.add(left[0])
                    if len(left) > 1 or await self._has_new_address(unreached):
                        continue
                    self._unresolved = self._written
                    raise
                if not _may_ask_again(request, text) or self._services.now() >= deadline:
                    raise
            # Add jitter, so that clients that lost the same leader do not all retry at once.
            await self._services.sleep(self._services.rng.uniform(0.0, PAUSE_MAX))

    async def _has_new_address(self, unreached: set[Address]) -> bool:
        """Resolve the configured names again, and return whether there is a server left to try."""
        self._unresolved = self._written
        return not unreached.issuperset((await self._resolved()).in_order)

    @asynccontextmanager
    async def stream(self, request: Streamed) -> AsyncIterator[Pieces]:
        """Open a log or event stream through the first server.

        Raises:
            RemoteStreamFailed: The stream could not be opened, or failed while being read.
        """
        known = await self._resolved()
        if not known.in_order:
            raise RemoteStreamFailed(str(no_servers()), code=500)
        async with self._remote.stream(known.in_order[0], self._region, request) as pieces:
            yield pieces

    async def replace(self, written: Sequence[str]) -> None:
        """Ping these servers concurrently and replace the list with those that respond.

        Raises:
            RequestFailed: No server answered (status 400). The list is unchanged.
        """
        calls = [partial(self._outcomes, text) for text in written]
        outcomes = [one for its in await self._services.all_of(calls) for one in its]
        found = [outcome for outcome in outcomes if isinstance(outcome, Address)]
        if not found:
            failures = [outcome for outcome in outcomes if isinstance(outcome, str)]
            raise RequestFailed(errors_text(failures), status=400)
        self._written, self._unresolved = tuple(written), ()
        self._list.replace(found)

    async def rebalance(self) -> None:
        """Shuffle the list and put a healthy server first. Do nothing if none is healthy."""
        known = await self._resolved()
        order = known.candidates()
        for _ in range(len(order)):
            try:
                await self._remote.ask(order[0], self._region, StatusPing())
            except OperationError as error:
                logger.debug("error pinging server %s: %s", order[0], error)
                order.append(order.pop(0))
            else:
                known.use_order(order)
                return
        logger.debug("no healthy servers during rebalance")

    async def keep_balanced(self) -> None:
        """Rebalance the server list periodically. Never returns."""
        while True:
            await self._services.sleep(self._services.rng.uniform(REBALANCE_MIN, REBALANCE_MAX))
            await self.rebalance()

    @property
    def _remote(self) -> Remote:
        if self._services.remote is None:
            raise cannot_forward()
        return self._services.remote

    async def _resolved(self) -> ServerList:
        written, self._unresolved = self._unresolved, ()
        if written:
            found: list[Address] = []
            for text in written:
                try:
                    found += await resolve_servers(text, self._services.resolve)
                except BadAddress as error:
                    logger.warning("ignoring server %s: %s", text, error)
            # Keep the known servers: they may come back at their old addresses.
            self._list.replace([*self._list.in_order, *found])
        return self._list

    async def _outcomes(self, text: str) -> list[Address | str]:
        """Resolve `text` and ping each address; return the address or an error for each."""
        try:
            servers = await resolve_servers(text, self._services.resolve)
        except BadAddress as error:
            return [str(error)]
        return await self._services.all_of([partial(self._outcome, server) for server in servers])

    async def _outcome(self, server: Address) -> Address | str:
        try:
            await self._remote.ask(server, self._region, StatusPing())
        except OperationError as error:
            return f"Server at address {server} failed ping: {error}"
        return server


_NOT_REACHED = ("rpc error: failed to get conn", "rpc error: failed to start stream")


def _time_to_block[Reply](request: Request[Reply]) -> float:
    if isinstance(request, Read) and request.min_index > 0:
        return min(request.wait, BLOCK_MAX) or BLOCK_MAX
    return 0.0


def _may_ask_again[Reply](request: Request[Reply], text: str) -> bool:
    if NO_LEADER in text:
        return True  # Without a leader, the request cannot have had any effect.
    is_lost = "stream closed" in text or "session shutdown" in text or text.endswith(": EOF")
    return is_lost and isinstance(request, Read | StatusPing)
