"""The backend for real agents on any fleet, which observes and controls them over HTTP.

A node's views come from its event stream, plus one request for its member list when the stream is
opened. Event times are the agents' own timestamps, which all come from this machine's clock.
"""

from __future__ import annotations

import random
import re
import socket  # noqa: TID251 - junk comes from a real socket
import time  # noqa: TID251 - real agents run in real time
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any, cast

import httpx
import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import Latency, LinkFault
from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.agent.host_counters import BusyMeter
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.scenario.backends.agents.api import AgentApi, opened_api
from swimnomad.scenario.backends.agents.events import SEEN_BY_EVENT, AgentEvent
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.interrupts import interrupts_deferred
from swimnomad.scenario.backends.agents.token_calls import ask_for_tokens
from swimnomad.scenario.backends.agents.watch import AgentsWatch
from swimnomad.scenario.backends.shared.junk import junk
from swimnomad.scenario.runner import Runner
from swimnomad.scenario.runtime.backend import Backend, RaftInfo, Usage
from swimnomad.scenario.runtime.facts import Facts, Seen
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.observer import ApiListening, ignore
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.runtime.tokens import Then, TokenRequest
from swimnomad.scenario.spec.cluster import NetworkSpec, NodeSettings, ScenarioCluster

WATCH_TIMEOUT = 10.0
"""Seconds to wait for a new agent to open its event stream."""
STARVED_TURN = 0.01
"""Seconds for which a starved process runs between two pauses."""
RAFT_TIMEOUT = 0.5
"""Seconds to wait for an agent's Raft status before skipping it, as it may be starved."""
JUNK_PAUSE = 0.005
"""Seconds between batches of junk packets."""
SEEN_BY_STATUS: dict[str, Seen] = {
    "alive": "alive",
    "leaving": "alive",
    "left": "left",
    "failed": "failed",
}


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


class AgentsBackend(Backend):
    """Implements `Backend` on top of a fleet of real agents."""

    def __init__(self, facts: Facts, fleet: Fleet, api: AgentApi, nursery: trio.Nursery) -> None:
        self.name = fleet.backend
        self._facts = facts
        self._fleet = fleet
        self._api = api
        self._nursery = nursery
        self._zero = time.time()
        self._busy = BusyMeter()
        self._starving: dict[str, trio.CancelScope] = {}
        self._later: set[trio.CancelScope] = set()
        """Cancel scopes of the scheduled actions that have not finished."""
        self._members: dict[str, str] = {}
        """Scenario node names, by member name."""
        self._watcher: AgentsWatch | None = None
        """Publishes events to the run's observer; None if there is no observer."""

    @property
    def now(self) -> float:
        """Seconds since the cluster was ready."""
        return time.time() - self._zero

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        """Start all agents, wait until they see each other, and subscribe to their events."""
        await self._fleet.up(cluster)
        await self._observe(cluster)

    async def _observe(self, cluster: ScenarioCluster) -> None:
        names = list(cluster.node_regions)
        self._members = {self._fleet.member_name(name): name for name in names}
        self._zero = time.time()
        self._nursery.start_soon(self._busy.run)
        self._facts.close_calls.is_followed = True
        if self._facts.observer is not ignore:
            places = {name: self._fleet.place(name) for name in names}
            self._watcher = AgentsWatch(self._facts, self._members, places, self.gossip)
            self._nursery.start_soon(self._watcher.follow_traffic, lambda: self.now)
        for name in names:
            if url := self._fleet.public_url(name):
                self._facts.observer(ApiListening(name, url))
        for name in self._facts.running:
            await self._watch(name)

    async def close(self) -> None:
        """Stop all agents, and publish the final traffic and packet events."""
        for scope in (*self._starving.values(), *self._later):
            scope.cancel()
        try:
            if self._watcher is not None:
                with trio.CancelScope(shield=True):
                    await self._watcher.finish(lambda: self.now)
        finally:
            await self._fleet.down()
        if self._watcher is not None:
            journals = {name: self._fleet.journals(name) for name in self._members.values()}
            self._watcher.publish_packets(journals)

    async def wait_until(self, time: float) -> None:
        await trio.sleep(max(0.0, time - self.now))

    def start_soon(self, action: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run `action` in a new task, until the backend is closed."""
        self.do_at(self.now, action)

    def do_at(self, time: float, action: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run `action` in a new task at `time`, unless the backend is closed first."""
        scope = trio.CancelScope()

        async def wait_and_act() -> None:
            with scope:
                await trio.sleep(max(0.0, time - self.now))
                await action()
            self._later.discard(scope)

        self._later.add(scope)
        self._nursery.start_soon(wait_and_act)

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
        await self._fleet.start(name, settings, wipe=not same_data)
        await self._watch(name)

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        addresses = [str(self._fleet.place(other).serf) for other in to]
        for name in names:
            answer = await self._request("PUT", name, "/v1/agent/join", {"address": addresses})
            if not answer.get("num_joined"):
                raise OperationError(
                    f"{name} could not join: {answer.get('error')}", may_have_happened=False
                )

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
        member = self._fleet.member_name(name)
        query = {"node": [member], "prune": ["true"]} if prune else {"node": [member]}
        await self._request("PUT", by, "/v1/agent/force-leave", query)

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
        query = {"name": [event]}
        await self._request("PUT", name, "/v1/swimnomad/event", query, payload)

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        parameters = {"name": [query], "relay": [str(relay)]}
        await self._request("PUT", name, "/v1/swimnomad/query", parameters, payload)

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        path = f"/v1/agent/keyring/{action.value.removesuffix('-key')}"
        body = msgspec.json.encode({"Key": encode_key(key)})
        await self._request("PUT", name, path, content=body)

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

    def host_of(self, name: str) -> str:
        return self._fleet.place(name).host

    async def checksum(self, name: str) -> str:
        return str((await self.gossip(name))["Checksum"])

    async def health_score(self, name: str) -> int:
        return int((await self.gossip(name))["HealthScore"])

    async def raft_views(self, names: Sequence[str]) -> dict[str, RaftInfo]:
        """Query the agents' Raft status concurrently, skipping any that do not respond."""
        found: dict[str, RaftInfo] = {}

        async def ask(name: str) -> None:
            with trio.move_on_after(RAFT_TIMEOUT), suppress(OperationError):
                found[name] = await self._raft_info(name)

        async with plain_nursery() as nursery:
            for name in names:
                nursery.start_soon(ask, name)
        return {name: found[name] for name in names if name in found}

    async def _raft_info(self, name: str) -> RaftInfo:
        stats = (await self._request("GET", name, "/v1/agent/self"))["stats"]
        raft, leader = stats["raft"], stats["nomad"]["leader_addr"]
        by_address = {str(self._fleet.place(one).rpc): one for one in self._members.values()}
        peers = re.findall(r"Address:(\S+)}", raft["latest_configuration"])
        return RaftInfo(
            leader=by_address.get(leader, leader) or None,
            term=int(raft["term"]),
            peers=tuple(by_address.get(peer, peer) for peer in peers),
        )

    def ask(self, name: str, request: TokenRequest, then: Then, *, is_local: bool = False) -> None:
        """Send a client request to an agent in the background, and pass the reply to `then`."""
        self.start_soon(partial(self._ask, name, request, then))

    async def _ask(self, name: str, request: TokenRequest, then: Then) -> None:
        then(await ask_for_tokens(self._api.client, self._fleet.http_url(name), request))

    async def usage(self) -> dict[str, Usage]:
        """Return the traffic that each running swimnomad agent has sent since it started."""
        found: dict[str, Usage] = {}
        for name in self._facts.running:
            if not self._is_own(name):
                continue
            counters = (await self.gossip(name))["Counters"]
            sent = counters.get("udp.sent", 0) + counters.get("tcp.sent", 0)
            messages = counters.get("udp.datagrams", 0) + counters.get("tcp.connect", 0)
            found[name] = Usage(int(messages), int(sent))
        return found

    async def collect_warnings(self) -> None:
        """Ask the running agents how many probes succeeded only over TCP."""

        async def ask(name: str) -> None:
            with trio.move_on_after(RAFT_TIMEOUT), suppress(OperationError):
                count = (await self.gossip(name))["Counters"].get("stream_only_contact", 0)
                self._facts.warnings.add("tcp-only-probe", count=count)

        async with plain_nursery() as nursery:
            for name in self._facts.running:
                if self._is_own(name):
                    nursery.start_soon(ask, name)

    def busy_seconds(self) -> float:
        """Return how long this machine's CPUs were saturated, in seconds."""
        return round(self._busy.seconds, 3)

    def short_name(self, member: str) -> str:
        """Return a member's name in the scenario, or the member name if it has none."""
        return self._members.get(member, member)

    async def gossip(self, name: str) -> Any:  # noqa: ANN401 - JSON
        """Return the agent's response to `GET /v1/swimnomad/gossip`."""
        return await self._request("GET", name, "/v1/swimnomad/gossip")

    def _is_own(self, name: str) -> bool:
        """Return whether a node runs swimnomad's agent, which reports its traffic and warnings."""
        return True

    def _is_server(self, name: str) -> bool:
        return name in self._facts.places.servers

    def _gone(self, name: str) -> None:
        if self._facts.lives[name] != "paused":
            self._facts.leadership.stepped_down(self.now, name)
        if self._watcher is not None:
            self._watcher.translator.leaders.gone(self.now, name)

    async def _request(
        self,
        method: str,
        name: str,
        path: str,
        query: Mapping[str, Sequence[str]] | None = None,
        content: bytes | None = None,
    ) -> Any:  # noqa: ANN401 - JSON
        """Call `AgentApi.request` for a node, and prefix errors with its name."""
        url = self._fleet.http_url(name) + path
        try:
            return await self._api.request(method, url, query, content)
        except OperationError as error:
            text = f"{name}: {error}"
            raise OperationError(text, may_have_happened=error.may_have_happened) from None

    async def _watch(self, name: str) -> None:
        """Subscribe to an agent's events, then record its current member list.

        Raises:
            OperationError: If the agent does not respond in time.
        """
        with trio.move_on_after(WATCH_TIMEOUT) as scope:
            await self._nursery.start(self._follow, name)
        if scope.cancelled_caught:
            raise OperationError(f"{name}: cannot open the event stream", may_have_happened=True)
        answer = await self._request("GET", name, "/v1/agent/members")
        now = self.now
        for member in answer["Members"]:
            self._saw(now, name, member["Name"], SEEN_BY_STATUS.get(member["Status"]))
        if self._watcher is not None:
            await self._watcher.begin(name, self._zero)
        if self._watcher is not None or self._is_server(name):
            for server, view in (await self.raft_views((name,))).items():
                self._note_leadership(self.now, server, is_leader=view.leader == server)
                if self._watcher is not None:
                    self._watcher.name_leader(self.now, server, view)

    def _note_leadership(self, time: float, name: str, *, is_leader: bool) -> None:
        if is_leader and self._is_server(name):
            self._facts.leadership.elected(time, name, self._facts.pool_of(name))
        else:
            self._facts.leadership.stepped_down(time, name)

    async def _follow(
        self, name: str, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Read an agent's event stream until its process exits."""
        url = self._fleet.http_url(name) + "/v1/swimnomad/events"
        is_started = False
        try:
            async with self._api.client.stream("GET", url, timeout=None) as answer:
                async for line in answer.aiter_lines():
                    if not is_started:
                        is_started = True
                        task_status.started()
                    if line:
                        self._note(name, msgspec.json.decode(line, type=AgentEvent))
        except httpx.HTTPError:
            pass  # The process died, which is expected in a scenario.
        if not is_started:
            raise OperationError(f"{name}: cannot open the event stream", may_have_happened=True)

    def _saw(self, time: float, observer: str, member: str, seen: Seen | None) -> None:
        """Record a node's view of a member, ignoring unknown members and statuses."""
        subject = self._members.get(member)
        if subject and seen:
            self._facts.saw(time, observer, subject, seen)

    def _note(self, observer: str, event: AgentEvent) -> None:
        word, time = event.event, event.time - self._zero
        if word.startswith("member-"):
            self._saw(time, observer, event.node, cast("Seen | None", SEEN_BY_EVENT.get(word)))
        elif word == "user-event":
            self._facts.saw_user_event(time, observer, event.name)
        elif word == "query-replied" and (subject := self._members.get(event.node)):
            self._facts.saw_reply(time, subject, event.name)
        elif word == "self-refuted" and event.claim != "alive":
            self._facts.warnings.add("refutation", observer)
        elif word == "leader-changed":
            is_leader = event.leader == str(self._fleet.place(observer).rpc)
            self._note_leadership(time, observer, is_leader=is_leader)
        if self._watcher is not None:
            self._watcher.translator.note(time, observer, event)
        elif word == "suspicion-ended" and (subject := self._members.get(event.node)):
            self._facts.suspicion_ended(time, observer, event.ended(subject))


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
