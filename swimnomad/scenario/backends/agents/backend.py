"""Carries out the steps of a scenario on real agents, whichever fleet runs them."""

from __future__ import annotations

import random
import socket  # noqa: TID251 - junk comes from a real socket
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial

import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import Latency, LinkFault
from swimnomad.base.names import Address
from swimnomad.clusters.api import AgentApi, opened_api
from swimnomad.clusters.program_node import ProgramFailed
from swimnomad.errors import OperationError
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.products.nomad import NOMAD
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.observing import ObservingBackend
from swimnomad.scenario.backends.agents.token_calls import (
    ask_for_keys,
    ask_for_namespaces,
    ask_for_tokens,
)
from swimnomad.scenario.backends.shared.junk import junk
from swimnomad.scenario.runner import Runner
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.runtime.tokens import Then, TokenRequest
from swimnomad.scenario.spec.cluster import NodeSettings

STARVED_TURN = 0.01
"""Seconds for which a starved process runs between two pauses."""
JUNK_PAUSE = 0.005
"""Seconds between batches of junk packets."""


MakeFleet = Callable[[AgentApi, trio.Nursery], Fleet]
MakeBackend = Callable[[Facts, Fleet, AgentApi, trio.Nursery], "AgentsBackend"]


def run_on_fleet(
    scenario: Scenario,
    facts: Facts,
    seed: int,
    make_fleet: MakeFleet,
    make_backend: MakeBackend | None = None,
) -> Result:
    """Run a scenario on real agents, and stop them all afterwards.

    Args:
        scenario: What to run.
        facts: Receives what the nodes observe.
        seed: Random seed for the choices that steps make.
        make_fleet: Creates the fleet from the agents' API client and the run's nursery.
        make_backend: Creates the backend, for fleets that include other kinds of agents.

    Raises:
        OperationError: If the cluster could not be started.
        UsageError: If addresses are in use, or permissions or tools are missing.
    """
    scope, is_interrupted = trio.CancelScope(), False
    token: trio.lowlevel.TrioToken | None = None

    def cancel() -> None:
        nonlocal is_interrupted
        is_interrupted = True
        if token is not None:
            with suppress(trio.RunFinishedError):
                token.run_sync_soon(scope.cancel, idempotent=True)

    async def main() -> Result:
        nonlocal token
        token = trio.lowlevel.current_trio_token()
        async with agents_backend(facts, make_fleet, make_backend) as backend:
            if not is_interrupted:
                with scope:
                    return await Runner(scenario, backend, facts, seed).run()
        raise OperationError("the run was interrupted", may_have_happened=True)

    # Unlike a `KeyboardInterrupt`, cancellation respects the shields around the clean-up.
    with interrupts_deferred(cancel):
        return trio.run(main)


@asynccontextmanager
async def agents_backend(
    facts: Facts, make_fleet: MakeFleet, make_backend: MakeBackend | None = None
) -> AsyncIterator[AgentsBackend]:
    """Yield an unopened backend with its HTTP client and nursery. See `run_on_fleet`."""
    async with opened_api() as (api, nursery):
        yield (make_backend or AgentsBackend)(facts, make_fleet(api, nursery), api, nursery)


class AgentsBackend(ObservingBackend):
    """Implements `Backend` on top of a fleet of real agents."""

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        """Restart a dead agent, which joins the nodes listed in its configuration."""
        assert not new_address, "the loader must reject a new address"
        try:
            await self._fleet.start(name, settings, wipe=not same_data)
        except ProgramFailed:
            self._has_ended = True  # The step reports it.
            raise
        await self._watch(name)

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        addresses = [str(self._fleet.place(other).serf) for other in to]
        for name in names:
            await (self._join_own if self._is_own(name) else self._join_other)(name, addresses)

    async def _join_own(self, name: str, addresses: Sequence[str]) -> None:
        answer = await self._request("PUT", name, "/v1/agent/join", {"address": addresses})
        if not answer.get("num_joined"):
            text = f"{name} could not join: {answer.get('error')}"
            raise OperationError(text, may_have_happened=False)

    async def _join_other(self, name: str, addresses: Sequence[str]) -> None:
        errors = []
        for address in addresses:
            try:
                await self._nodes[name].request("join", target=address)
            except OperationError as error:
                errors.append(error)
        if errors and len(errors) == len(addresses):
            raise errors[0]

    async def leave(self, names: Sequence[str]) -> None:
        """Ask agents to leave concurrently, and wait until they have stopped."""
        for name in names:
            await self.feed(name)
        async with plain_nursery() as nursery:
            for name in names:
                nursery.start_soon(self._fleet.leave, name)
        for name in names:
            self._gone(name)

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        step = "prune" if prune else "force-leave"
        await self._nodes[by].request(step, member=self._fleet.member_name(name))

    async def kill(self, name: str) -> None:
        await self.feed(name)
        await self._fleet.kill(name)
        self._gone(name)

    async def pause(self, name: str) -> None:
        await self.feed(name)
        await self._fleet.pause(name)
        self._gone(name)

    async def resume(self, name: str) -> None:
        await self._fleet.resume(name)

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        if self._is_own(name):
            await self._request("PUT", name, "/v1/swimnomad/event", {"name": [event]}, payload)
        else:
            await self._nodes[name].request("event", event=event, payload=payload.decode())

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        if self._is_own(name):
            parameters = {"name": [query], "relay": [str(relay)]}
            await self._request("PUT", name, "/v1/swimnomad/query", parameters, payload)
            return
        values = {"query": query, "payload": payload.decode(), "relay": str(relay)}
        reply = msgspec.json.decode(await self._nodes[name].request("query", **values))
        for member in reply["Acks"] or ():
            if subject := self._members.get(member):
                self._facts.saw_reply(self.now, subject, query)

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        operation = action.value.removesuffix("-key")
        if self._is_own(name):
            body = msgspec.json.encode({"Key": encode_key(key)})
            await self._request("PUT", name, f"/v1/agent/keyring/{operation}", content=body)
        else:
            await self._nodes[name].request("key-rotate", action=operation, key=encode_key(key))

    async def starve(self, name: str, delay: Latency) -> None:
        """Pause the process repeatedly for a sampled delay, letting it run briefly in between."""
        await self.feed(name)
        scope = self._starving[name] = trio.CancelScope()
        rng = random.Random(f"starve {name}")

        async def stop_and_go() -> None:
            turn = 0
            with scope:
                while True:
                    await self._fleet.pause(name)
                    await trio.sleep(delay.sample(rng, turn))
                    await self._fleet.resume(name)
                    await trio.sleep(STARVED_TURN)
                    turn += 1

        self._nursery.start_soon(stop_and_go)

    async def feed(self, name: str) -> None:
        """End an agent's starvation, if any."""
        if scope := self._starving.pop(name, None):
            scope.cancel()
            await self._fleet.resume(name)

    async def flood(
        self, name: str, rate: int, size: int, duration: float, rng: random.Random
    ) -> None:
        """Start sending junk packets to a node from this process."""
        place = self._fleet.place(name).serf
        self._nursery.start_soon(send_junk, place, rate, size, duration, rng)

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        await self._fleet.set_fault(name, fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        await self._fleet.clear_fault(name, fault_name)

    def ask(self, name: str, request: TokenRequest, then: Then, *, is_local: bool = False) -> None:
        """Send a client request to an agent in the background, and pass the reply to `then`."""
        self.start_soon(partial(self._ask, name, request, then))

    async def _ask(self, name: str, request: TokenRequest, then: Then) -> None:
        node = self._nodes[name]
        if node.program.launcher and (url := node.program.launcher.key_values):
            then(await ask_for_keys(self._api.client, node.url_of(url, {}), request))
        else:
            ask = ask_for_namespaces if node.program.definition is NOMAD else ask_for_tokens
            then(await ask(self._api.client, self._fleet.http_url(name), request))


async def send_junk(to: Address, rate: int, size: int, duration: float, rng: random.Random) -> None:
    """Send `rate` UDP packets of `size` bytes per second for `duration` seconds.

    Packets that do not fit in the socket buffer are dropped, as on a congested network.
    """
    family = socket.AF_INET6 if ":" in to.host else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as sender:
        sender.setblocking(False)
        start = trio.current_time()
        sent = 0
        while (elapsed := trio.current_time() - start) < duration:
            for _ in range(int(elapsed * rate) - sent):
                sent += 1
                with suppress(OSError):
                    sender.sendto(junk(rng, size), to)
            await trio.sleep(JUNK_PAUSE)
