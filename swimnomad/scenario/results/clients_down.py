"""The clauses of a summary on Nomad's clients that were marked down."""

from __future__ import annotations

import math
from collections.abc import Sequence

from swimnomad.base.prose import some_names
from swimnomad.nomad.duties.heartbeats import TICK_INTERVAL
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.fault_log import CRASH, Fault
from swimnomad.scenario.runtime.nomad_clients import clients_in
from swimnomad.scenario.runtime.result import ClientDown
from swimnomad.scenario.spec.units import show_seconds

FAILOVER_SLACK = 5.0
"""Seconds by which a new leader's first expiry may follow `failover_heartbeat_ttl`."""


def heartbeats(run: ObservedRun) -> Clauses:
    """Yield how many clients were marked down, when, and which setting decided that."""
    clients, settings = run.facts.clients, run.scenario.cluster.agent_values
    if not clients.lives:
        return
    if clients.downs:
        yield Topic.CLIENTS_DOWN, _describe_downs(run.facts)
    else:
        yield Topic.CLIENTS, "no client was marked down"

    undetected = [
        name for name, life in clients.lives.items() if life == "killed" and name in clients.ready
    ]
    if undetected:
        verb = "was" if len(undetected) == 1 else "were"
        dead = f"{some_names(undetected)} had died"
        yield Topic.CLIENTS_DOWN, f"{dead}, but {verb} still listed as ready at the end"

    failover_ttl = settings["failover_heartbeat_ttl"]
    regions = run.facts.leadership.regions.values()
    failovers = [time for region in regions for time in region.elected_at[1:]]
    expired_after_failover = any(
        -1 < down.start_s - failover - failover_ttl < FAILOVER_SLACK
        for down in clients.downs
        for failover in failovers
    )
    if expired_after_failover or (failovers and (undetected or not clients.downs)):
        wait = f"failover_heartbeat_ttl ({show_seconds(failover_ttl)})"
        yield Topic.CLIENTS, f"a new leader waits {wait} for each client's first heartbeat"

    running = clients.running_downs
    lengths = [down.end_s - down.start_s for down in running if down.end_s is not None]
    have_all_returned = len(lengths) == len(running)
    if running and have_all_returned and not expired_after_failover:
        # The leader notices an expiry only at its next tick.
        grace = math.ceil(settings["heartbeat_grace"] + max(lengths) + TICK_INTERVAL)
        kept = "it" if len(clients_in(running)) == 1 else "the running clients"
        yield Topic.CLIENTS, f"in this run, heartbeat_grace = {grace}s would have kept {kept} ready"


def _describe_downs(facts: Facts) -> str:
    """Say which clients were marked down, when, and how many of them were running."""
    clients = facts.clients
    names, running = clients_in(clients.downs), len(clients_in(clients.running_downs))
    when = _when(clients.downs, facts)
    if len(names) == 1:
        return f"{names[0]} was marked down{when}{', while running' if running else ''}"
    who = f"{len(names):,} of {len(clients.lives):,} clients"
    how_many = {0: "none", len(names): "all"}.get(running, running)
    return f"{who} were marked down{when}, {how_many} of them while running"


def _when(downs: Sequence[ClientDown], facts: Facts) -> str:
    """Return the times since the latest fault on each client, if all of them had one."""
    newest_first = facts.faults.all[::-1]
    delays, kinds = [], set()
    for down in downs:
        earlier = (fault for fault in newest_first if 0 <= fault.start <= down.start_s)
        latest = next((fault for fault in earlier if _affects(fault, down.client)), None)
        if latest is None:
            return ""
        delays.append(down.start_s - latest.start)
        kinds.add(latest.kind)
    shortest, longest = show_seconds(min(delays)), show_seconds(max(delays))
    delay = shortest if shortest == longest else f"{shortest} to {longest}"
    return f" {delay} after {'the crash' if kinds == {CRASH} else 'the fault began'}"


def _affects(fault: Fault, name: str) -> bool:
    return fault.nodes is None or name in fault.nodes or name in (fault.other_side or ())
