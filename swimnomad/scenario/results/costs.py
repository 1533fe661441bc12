"""The summary of a drill: what each fault cost, and which cost was the worst."""

from collections.abc import Iterator, Sequence
from functools import partial

from swimnomad.base.prose import some_names
from swimnomad.base.texts import printable
from swimnomad.scenario.expect.flap_text import flap_clauses
from swimnomad.scenario.results import availability, clients_down, deliveries, membership
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.outages import NOTABLE_OUTAGE
from swimnomad.scenario.results.result import FaultCost
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.spec.units import show_seconds


def worst_cost(run: ObservedRun) -> Clauses:
    """Describe the most serious cost of any fault."""
    _, _, text = max(map(_ranked, run.result.fault_costs))
    yield Topic.COST, text


def side_effects(run: ObservedRun) -> Clauses:
    """Describe any trouble that the drill did not cause on purpose."""
    episodes = run.result.flap_episodes
    flaps = [
        flap for flap in episodes if flap.fault_node != flap.node and not flap.across_partition
    ]
    for text in flap_clauses(flaps, partial(run.describe, as_subject=True)) if flaps else ():
        yield Topic.MORE_FLAPS, text
    for topic, text in (
        *availability.leaders(run),
        *membership.flaps(run),
        *membership.convergence(run),
    ):
        if topic in (Topic.NO_LEADER, Topic.NO_FLAPS, Topic.DIVERGED, Topic.WRONG_VIEWS):
            yield topic, text


def cost_facts(costs: Sequence[FaultCost]) -> dict[str, str]:
    """Return one labelled line for each fault."""
    return {
        f"{number}. {cost.fault} {some_names(cost.nodes)}": printable("; ".join(_parts(cost)))
        for number, cost in enumerate(costs, 1)
    }


def _ranked(cost: FaultCost) -> tuple[int, float, str]:
    """Return the severity, length and description of a fault's most serious cost."""
    role = "the leader " if cost.nodes == (cost.leader_before,) else ""
    fault = f"the {cost.fault} of {role}{some_names(cost.nodes)}"
    if cost.recovery_s is None:
        return 4, 0.0, f"no recovery from {fault} was seen"
    if (outage := cost.write_outage_s or 0.0) >= NOTABLE_OUTAGE:
        return 3, outage, f"no write succeeded for {show_seconds(outage)} after {fault}"
    if gap := cost.leaderless_s:
        return 2, gap, f"there was no leader for {show_seconds(gap)} after {fault}"
    if cost.voters_lost:
        return 1, cost.recovery_s, f"{some_names(cost.voters_lost)} lost the vote after {fault}"
    if cost.detection_s is not None and cost.detection_s >= cost.recovery_s:
        return 0, cost.detection_s, f"peers took {show_seconds(cost.detection_s)} to detect {fault}"
    return 0, cost.recovery_s, f"recovery from {fault} took {show_seconds(cost.recovery_s)}"


def _parts(cost: FaultCost) -> Iterator[str]:
    if cost.detection_s is None:
        yield "not detected by all peers"
    else:
        yield f"detected in {show_seconds(cost.detection_s)}"
    if cost.recovery_s is None:
        yield "no recovery seen"
    else:
        yield f"recovered in {show_seconds(cost.recovery_s)}"
    if cost.leaderless_s:
        yield f"no leader for {show_seconds(cost.leaderless_s)}"
    if cost.leader_after:
        is_same = cost.leader_after == cost.leader_before
        yield "same leader" if is_same else f"{cost.leader_after} became the leader"
    if cost.voters_lost:
        yield f"{some_names(cost.voters_lost)} lost the vote"
    elif cost.voters_lost is not None:
        yield "no voter lost"
    if cost.write_outage_s is None:
        return
    if cost.write_outage_s >= NOTABLE_OUTAGE:
        yield f"write outage of {show_seconds(cost.write_outage_s)}"
    else:
        yield f"no write outage over {NOTABLE_OUTAGE:g} s"


WRITERS = (
    worst_cost,
    side_effects,
    clients_down.heartbeats,
    availability.writes,
    availability.causes,
    deliveries.user_events,
    deliveries.queries,
    deliveries.tags,
    availability.mtu_drops,
    membership.leaves,
    membership.symptoms,
)
"""The writers of a drill's summary."""
