"""The summary of a drill: what each fault cost, and which cost was the worst."""

from collections.abc import Iterator, Sequence
from functools import partial

from swimnomad.base.prose import some_names
from swimnomad.base.texts import printable
from swimnomad.features.drills.figures import DrillFigures, FaultCost
from swimnomad.scenario.expect.flap_text import flap_clauses
from swimnomad.scenario.results import deliveries, membership, traffic
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.reporter import Reporter, Writer
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.topics import NOTABLE_OUTAGE, Clauses, Topic
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import Backend

_EXPECTED = (Topic.OUTAGE_LEADER, Topic.LEADER_CHANGE, Topic.SAME_LEADER, Topic.RING, Topic.UPDATES)
"""What other features would say, but the costs already state, or is of no interest in a drill."""


class DrillReporter(Reporter):
    """Describes the costs of a drill's faults. `why_no_writes` is a note, or empty."""

    def __init__(self, run: Run[Backend], costs: Sequence[FaultCost], why_no_writes: str) -> None:
        super().__init__(run.scenario, run.facts, run.seed, run.backend.now)
        self._costs, self._why_no_writes = tuple(costs), why_no_writes

    def figures(self, result: Result) -> DrillFigures:
        return DrillFigures(self._costs)

    def writers_instead(self, others: Sequence[Reporter]) -> Sequence[Writer] | None:
        def of_features(run: ObservedRun) -> Clauses:
            clauses = (clause for other in others for clause in other.clauses(run))
            return (clause for clause in clauses if clause[0] not in _EXPECTED)

        if not self._costs:
            return None
        return (
            self._worst_cost,
            side_effects,
            of_features,
            deliveries.user_events,
            deliveries.queries,
            deliveries.tags,
            traffic.mtu_drops,
            membership.leaves,
            membership.symptoms,
        )

    def _worst_cost(self, run: ObservedRun) -> Clauses:
        _, _, text = max(map(_ranked, self._costs))
        yield Topic.COST, text

    def rows(self, run: ObservedRun) -> dict[str, str]:
        return {
            f"{number}. {cost.fault} {some_names(cost.nodes)}": printable("; ".join(_parts(cost)))
            for number, cost in enumerate(self._costs, 1)
        }

    def notes(self, run: ObservedRun) -> Iterator[str]:
        if self._why_no_writes:
            yield self._why_no_writes


def side_effects(run: ObservedRun) -> Clauses:
    """Describe any trouble that the drill did not cause on purpose."""
    episodes = run.result.flap_episodes
    flaps = [
        flap for flap in episodes if flap.fault_node != flap.node and not flap.across_partition
    ]
    for text in flap_clauses(flaps, partial(run.describe, as_subject=True)) if flaps else ():
        yield Topic.MORE_FLAPS, text
    for topic, text in (
        *membership.flaps(run),
        *membership.convergence(run),
    ):
        if topic in (Topic.NO_FLAPS, Topic.DIVERGED, Topic.WRONG_VIEWS):
            yield topic, text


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
