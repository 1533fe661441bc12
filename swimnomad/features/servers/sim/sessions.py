"""Nomad's RPC sessions, on which a call has no deadline.

A call to a hung server ends only when the session's keepalive ping times out, which is 10 to 40 s
after the server stopped responding.

Source: hashicorp/nomad, client/rpc.go, RPC; helper/pool/pool.go, RPC. hashicorp/yamux, session.go,
keepalive.
"""

import random
from collections.abc import Callable
from functools import partial
from typing import Any

from swimnomad.base.names import Address
from swimnomad.features.servers.sim.process_loop import ProcessLoop
from swimnomad.features.servers.sim.transport import AgentCall, Failed, Report, RequestPort
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.status import StatusPeers

KEEPALIVE_INTERVAL = 30.0


class Sessions:
    """The sessions of one process. `on_lost` receives each server whose keepalive has failed."""

    def __init__(
        self,
        port: RequestPort,
        loop: ProcessLoop,
        rng: random.Random,
        on_lost: Callable[[Address], None] = lambda _: None,
    ) -> None:
        self._port = port
        self._loop = loop
        self._rng = rng
        self._on_lost = on_lost
        self._open: set[Address] = set()
        self._is_first = True

    def ask(self, server: Address, request: Request[Any] | AgentCall, report: Report) -> None:
        """Send a request, and open a session first if there is none."""
        if server not in self._open:
            self._open.add(server)
            # A scenario starts all its clients at once, but real sessions differ in age.
            age = self._rng.uniform(0.0, KEEPALIVE_INTERVAL) if self._is_first else 0.0
            self._is_first = False
            self._ping_after(server, KEEPALIVE_INTERVAL - age)
        self._port.ask_alone(server, request, report)

    def _ping_after(self, server: Address, seconds: float) -> None:
        self._loop.set_timer((self, server), self._loop.now + seconds, partial(self._ping, server))

    def _ping(self, server: Address) -> None:
        if self._port.may_fail(server):
            self._port.ask_status(server, StatusPeers(), partial(self._on_reply, server))
        else:  # The ping would succeed, so it is not worth the CPU time.
            self._ping_after(server, KEEPALIVE_INTERVAL)

    def _on_reply(self, server: Address, reply: object) -> None:
        if isinstance(reply, Failed):
            self._open.remove(server)
            self._on_lost(server)
            self._port.abort_calls(server, "keepalive timeout")
        else:
            self._ping_after(server, KEEPALIVE_INTERVAL)
