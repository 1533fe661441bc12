"""The figures and the clauses on Nomad's clients that were marked down."""

import math
from collections.abc import Collection, Iterator, Sequence
from enum import IntEnum, auto

from swimnomad.base.prose import some_names
from swimnomad.features.clients.facts import NomadClients, clients_in
from swimnomad.features.clients.figures import ClientDown, ClientFigures
from swimnomad.features.servers.leadership import Leadership
from swimnomad.nomad.timings import TICK_INTERVAL
from swimnomad.scenario.expect.flap_text import fault_noun
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import CRASH, PAUSE, Fault
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.reporter import Reporter
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.spec.units import show_seconds


class ClientReporter(Reporter):
    """Says how many clients were marked down, when, and for how long."""

    def figures(self, result: Result) -> ClientFigures:
        if not (clients := self._facts.of(NomadClients)).lives:
            return ClientFigures()
        return ClientFigures(
            clients_down=len(clients_in(clients.downs)),
            running_clients_down=len(clients_in(clients.running_downs)),
            client_down_periods=tuple(clients.downs),
        )

    def clauses(self, run: ObservedRun) -> Clauses:
        clients, settings = run.facts.of(NomadClients), run.scenario.cluster.agent_values
        if not clients.lives:
            return
        if clients.downs:
            yield Topic.CLIENTS_DOWN, _describe_downs(run.facts, settings["heartbeat_grace"])
        else:
            yield Topic.CLIENTS, "no client was marked down"

        undetected = [
            name
            for name, life in clients.lives.items()
            if life == "killed" and name in clients.ready
        ]
        if undetected:
            verb = "was" if len(undetected) == 1 else "were"
            dead = f"{some_names(undetected)} had died"
            yield Topic.CLIENTS_DOWN, f"{dead}, but {verb} still listed as ready at the end"

        running = clients.running_downs
        lengths = [down.end_s - down.start_s for down in running if down.end_s is not None]
        # After a change of leader, `failover_heartbeat_ttl` may have expired instead of the grace.
        if running and len(lengths) == len(running) and not run.facts.of(Leadership).changes:
            # The leader notices an expiry only at its next tick.
            grace = math.ceil(settings["heartbeat_grace"] + max(lengths) + TICK_INTERVAL)
            kept = "it" if len(clients_in(running)) == 1 else "the running clients"
            down = f"the longest time down was {show_seconds(max(lengths))}"
            yield (
                Topic.CLIENTS,
                f"{down}, so heartbeat_grace = {grace}s would have kept {kept} ready",
            )

    def notes(self, run: ObservedRun) -> Iterator[str]:
        if run.facts.nodes.clients and run.facts.of(Leadership).changes:
            ttl = show_seconds(run.scenario.cluster.agent_values["failover_heartbeat_ttl"])
            wait = f"failover_heartbeat_ttl ({ttl})"
            yield f"A new leader waits {wait} for each client's first heartbeat."


def _describe_downs(facts: Facts, grace: float) -> str:
    """Say which clients were marked down, when, and how many of them were running."""
    clients = facts.of(NomadClients)
    names, running = clients_in(clients.downs), len(clients_in(clients.running_downs))
    when = _when(clients.downs, facts, grace)
    if len(names) == 1:
        return f"{names[0]} was marked down{when}{', while running' if running else ''}"
    who = f"{len(names):,} of {len(clients.lives):,} clients"
    how_many = {0: "none", len(names): "all"}.get(running, running)
    return f"{who} were marked down{when}, {how_many} of them while running"


def _when(downs: Sequence[ClientDown], facts: Facts, grace: float) -> str:
    """Return the times since the fault that silenced each client, if all of them had one."""
    delays, kinds = [], set()
    for down in downs:
        fault = _cause(down.client, down.start_s - grace, facts)
        if fault is None:
            return ""
        delays.append(down.start_s - fault.start)
        kinds.add(fault.kind)
    shortest, longest = show_seconds(min(delays)), show_seconds(max(delays))
    delay = shortest if shortest == longest else f"{shortest} to {longest}"
    if kinds == {CRASH}:
        return f" {delay} after the crash"
    noun = fault_noun(kinds.pop().word, "fault") if len(kinds) == 1 else "fault"
    return f" {delay} after the {noun.removeprefix('a ')} began"


class _Effect(IntEnum):
    """What a fault does to a client's heartbeats, starting with the most severe."""

    STOPS_ALL = auto()
    BLOCKS_A_SERVER = auto()
    DEGRADES = auto()
    INDIRECT = auto()


def _cause(client: str, due: float, facts: Facts) -> Fault | None:
    """Return the fault that best explains why a heartbeat that was `due` did not arrive."""
    ranks: dict[Fault, tuple[bool, float, _Effect]] = {}
    for fault in facts.faults.all:
        if 0 <= fault.start <= due and (
            effect := _effect(fault, client, facts.nodes.places.servers)
        ):
            ended_before = max(due - TICK_INTERVAL - fault.end, 0.0)
            # A dead server refuses connections, so even a fault that has ended explains more.
            ranks[fault] = effect is _Effect.INDIRECT, ended_before, effect
    return min(ranks, key=ranks.__getitem__, default=None)


def _effect(fault: Fault, client: str, servers: Collection[str]) -> _Effect | None:
    separated = [fault.separates(client, server) for server in servers]
    if all(separated) or (fault.is_on(client) and fault.kind in (CRASH, PAUSE)):
        return _Effect.STOPS_ALL
    if any(separated) or (fault.kind == PAUSE and any(map(fault.is_on, servers))):
        return _Effect.BLOCKS_A_SERVER
    if fault.is_on(client) or fault.nodes is None:
        return _Effect.DEGRADES
    return _Effect.INDIRECT if any(server in fault.nodes for server in servers) else None
