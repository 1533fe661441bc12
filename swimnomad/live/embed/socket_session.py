"""An embedded member on real sockets, in the gossip thread."""

import atexit
import ipaddress
import logging
import math
import os
import random
import socket
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import partial

import trio

from swimnomad.base.names import Address, Operation, is_loopback
from swimnomad.base.values import Value
from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.live.embed.options import SERF_PORT, MemberOptions
from swimnomad.live.embed.session import Job, MemberSession, retry_delays
from swimnomad.live.embed.thread import GossipThread
from swimnomad.live.gossip.bind import BoundSockets, bind_pair, family_of
from swimnomad.live.gossip.endpoint import GossipEndpoint
from swimnomad.live.runtime.alarm import round_up
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.gossip.joining import find_targets
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import JoinTarget, LetTicksRest, Start
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.keyring import Keyring

GRID_MAX = 0.2
"""Longest time in seconds by which periodic work is postponed to share a wake-up."""
_log = logging.getLogger("swimnomad")


class SocketSession(MemberSession):
    """A real member. Its coroutines run in the gossip thread, and any thread may submit one."""

    def __init__(self, options: MemberOptions) -> None:
        super().__init__(options)
        keys = options.keys
        # Nonces from the node's own generator would be predictable.
        keyring = Keyring(keys, keys[0], partial(os.urandom, NONCE_BYTES)) if keys else None
        self.node = SerfNode(options.config, random.Random(), keyring=keyring)
        # A divisor of the probe interval shifts the phase of probes, but keeps their period.
        interval = options.config.swim.probe_interval or GRID_MAX
        self._grid = interval / max(math.ceil(interval / GRID_MAX), 5)
        self._pid = os.getpid()
        self._endpoint: GossipEndpoint | None = None
        self._nursery: trio.Nursery | None = None
        self._joining = trio.CancelScope()
        self._leaving = trio.Event()
        self._thread = GossipThread.acquire()
        _RUNNING.add(self)
        self._thread.call_soon(partial(trio.lowlevel.spawn_system_task, self._run))

    def check_process(self) -> None:
        """Raise `UsageError` in a forked child, where the member's thread does not exist."""
        if os.getpid() != self._pid:
            raise UsageError("the member belongs to the parent process; call join() after forking")

    def leave(self) -> Future[None]:
        if os.getpid() == self._pid:
            self._thread.call_soon(self._leaving.set)
        elif not self.ended.done():  # a forked child must not wait for its parent's member
            self.ended.set_result(None)
        return self.ended

    def _start_soon(self, job: Job, refuse: Callable[[], None]) -> None:
        def start() -> None:
            if self._nursery is None:
                refuse()
            else:
                self._nursery.start_soon(job)

        if not self._thread.call_soon(start):
            refuse()

    async def _command(self, make_command: Callable[[Operation], Value]) -> Event:
        assert self._endpoint is not None
        return await self._endpoint.execute(make_command)

    async def _sleep(self, seconds: float) -> None:
        await trio.sleep_until(round_up(trio.current_time() + seconds, self._grid))

    async def _find_seeds(self) -> list[JoinTarget | str]:
        return await find_targets(self.options.seeds, SERF_PORT, resolve_host)

    def _abort(self) -> None:
        if self._nursery is not None:
            self._nursery.cancel_scope.cancel()

    async def _run(self) -> None:
        error: Exception | None = None
        try:
            async with plain_nursery() as self._nursery:
                try:
                    self._nursery.start_soon(self._start, self._nursery)
                    self._nursery.start_soon(self._enforce_timeout)
                    await self._leaving.wait()
                    self._joining.cancel()
                    if self._endpoint is not None and self._has_peers():
                        await self._announce_leave()
                    self._nursery.cancel_scope.cancel()
                finally:
                    self._nursery = None
        except SwimnomadError as caught:
            error, self._failure = caught, str(caught)
        except Exception as caught:
            # The other members in this thread must keep running.
            _log.exception("%s stopped because of an internal error", self.node.name)
            error, self._failure = caught, f"the member stopped: {caught!r}"
        _RUNNING.discard(self)
        self._thread.release()
        self._finish(error)

    async def _start(self, nursery: trio.Nursery) -> None:
        with self._joining:
            self._endpoint = await self._open_endpoint()
            self._endpoint.hub.listen(self._on_event)
            with trio.CancelScope(shield=True):
                await nursery.start(self._endpoint.serve)
            await self._stay_joined()

    async def _open_endpoint(self) -> GossipEndpoint:
        bind, advertise = self.options.bind, self.options.advertise
        if bind is not None and advertise is not None:
            host = advertise.host
        elif bind is not None and not is_wildcard(bind):
            host = bind.host
        else:
            host = await self._find_local_host()
        self._check_encryption(host if bind is None else bind.host)
        sockets = bind_default_port(host) if bind is None else bind_pair(bind)
        host, port = advertise or (host, 0)
        start = Start(Address(host, port or sockets.address.port))
        # Idle gossip ticks would be most of an idle member's CPU time.
        first = (start, LetTicksRest(True))
        endpoint = GossipEndpoint(self.node, sockets, first=first, grid=self._grid)
        endpoint.note_connected = self.node.swim.note_connected
        return endpoint

    def _check_encryption(self, host: str) -> None:
        """Raise `UsageError` if listening on `host` would let other machines in without a key."""
        if not (self.options.keys or self.options.allow_unencrypted or is_loopback(host)):
            raise UsageError(
                f"anyone who reaches {host} could join this member and send it events; pass keys"
                " (from `swimnomad keygen`), or allow_unencrypted=True on a trusted network"
            )

    async def _find_local_host(self) -> str:
        delays = retry_delays()
        while self.options.seeds:
            targets, self._problems = await self._resolve_seeds()
            if host := local_host(targets):
                return host
            self._problems += [f"{target.address}: no route" for target in targets]
            await trio.sleep(next(delays))
        return "127.0.0.1"


_RUNNING: set[MemberSession] = set()


@atexit.register
def _leave_all() -> None:
    for ended in [session.leave() for session in list(_RUNNING)]:
        ended.result()


async def resolve_host(host: str, port: int) -> list[str]:
    """Return the IP addresses of a host name, IPv4 first as in Go."""
    found = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return sorted(dict.fromkeys(str(entry[4][0]) for entry in found), key=lambda host: ":" in host)


def local_host(targets: Sequence[JoinTarget]) -> str | None:
    """Return the local IP address that has a route to a target, preferably not loopback."""
    hosts: list[str] = []
    for target in targets:
        family = family_of(target.address.host)
        # Connecting a UDP socket looks up the route, and sends nothing.
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect(target.address)
            hosts.append(probe.getsockname()[0])
    return min(hosts, key=is_loopback, default=None)


def is_wildcard(address: Address) -> bool:
    """Return whether an address stands for all interfaces."""
    return ipaddress.ip_address(address.host).is_unspecified


def bind_default_port(host: str) -> BoundSockets:
    """Bind Serf's port or, if it is taken, any free port."""
    try:
        return bind_pair(Address(host, SERF_PORT))
    except UsageError:
        return bind_pair(Address(host, 0))
