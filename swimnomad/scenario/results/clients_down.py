"""The clauses of a summary on Nomad's clients that were marked down."""

from __future__ import annotations

import math
from collections.abc import Sequence

from swimnomad.base.prose import some_names
from swimnomad.nomad.duties.heartbeats import TICK_INTERVAL
from swimnomad.scenario.results.executed import Clauses, ObservedRun
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.fault_log import Fault
from swimnomad.scenario.runtime.nomad_clients import clients_in
from swimnomad.scenario.runtime.result import ClientDown
from swimnomad.scenario.spec.units import show_seconds

FAILOVER_SLACK = 5.0
"""Seconds by which a new leader's first expiry may follow `failover_heartbeat_ttl`."""


def heartbeats(run: ObservedRun) -> Clauses:
    """Yield how many clients were marked down, when, and which setting decided that."""
    facts, settings = run.facts, run.scenario.cluster.agent_values
    if not facts.clients.lives:
        return
    clients, failover = facts.clients, settings["failover_heartbeat_ttl"]
    names, total = clients_in(clients.downs), len(clients.lives)
    if names:
        who = f"{names[0]} was" if len(names) == 1 else f"{len(names):,} of {total:,} clients were"
        count = len(clients_in(clients.running_downs))
        which = (
            ""
            if len(names) == 1
            else f" {'all' if count == len(names) else count or 'none'} of them"
        )
        state = f",{which} while running" if count or which else ""
        yield "clients down", f"{who} marked down{_when(clients.downs, facts)}{state}"
    else:
        yield "clients", "no client was marked down"
    elections = [time for its in facts.leadership.regions.values() for time in its.elected_at[1:]]
    after_failover = [
        one
        for one in clients.downs
        if any(-1 < one.start_s - time - failover < FAILOVER_SLACK for time in elections)
    ]
    missed = [
        name for name, life in clients.lives.items() if life == "killed" and name in clients.ready
    ]
    if missed:
        verb = "was" if len(missed) == 1 else "were"
        dead = f"{some_names(missed)} had died"
        yield "clients down", f"{dead}, but {verb} still listed as ready at the end"
    if after_failover or (elections and (missed or not names)):
        wait = f"failover_heartbeat_ttl ({show_seconds(failover)})"
        yield "clients", f"a new leader waits {wait} for each client's first heartbeat"
    running = clients.running_downs
    returns = [one.end_s - one.start_s for one in running if one.end_s is not None]
    if running and len(returns) == len(running) and not after_failover:
        # The leader notices an expiry only at its next tick.
        grace = math.ceil(settings["heartbeat_grace"] + max(returns) + TICK_INTERVAL)
        kept = "it" if len(clients_in(running)) == 1 else "the running clients"
        yield "clients", f"in this run, heartbeat_grace = {grace}s would have kept {kept} ready"


def _when(downs: Sequence[ClientDown], facts: Facts) -> str:
    """Return the times since the latest fault on each client, if all of them had one."""
    delays, words = [], set()
    for down in downs:
        earlier = (one for one in reversed(facts.faults.all) if 0 <= one.start <= down.start_s)
        fault = next((one for one in earlier if _affects(one, down.client)), None)
        if fault is None:
            return ""
        delays.append(down.start_s - fault.start)
        words.add(fault.word)
    first, last = show_seconds(min(delays)), show_seconds(max(delays))
    event = "the crash" if words == {"kill"} else "the fault began"
    return f" {first if first == last else f'{first} to {last}'} after {event}"


def _affects(fault: Fault, name: str) -> bool:
    return fault.nodes is None or name in fault.nodes or name in (fault.other_side or ())
