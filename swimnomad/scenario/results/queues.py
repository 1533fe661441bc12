"""The figures and clauses on the gossip queues."""

from swimnomad.protocol.cluster_events import QueueName
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.queues import LOAD_TIME_MIN, QUEUE_NAMES, Backlog
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.result import QueueFigures, QueueResults
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.spec.units import show_seconds

BACKLOG = 128
"""The depth from which a summary mentions a queue. By default, Serf warns from this depth."""


def queue_results(facts: Facts) -> QueueResults:
    """Return the figures of each kind of queue."""
    return QueueResults(*(_figures(facts, name) for name in QUEUE_NAMES))


def deepest_queue(queues: QueueResults) -> int | None:
    """Return the highest of the peaks; None if no depth was read."""
    peaks = (getattr(queues, name).peak for name in QUEUE_NAMES)
    return max((peak for peak in peaks if peak is not None), default=None)


def queue_growth(facts: Facts) -> float | None:
    """Return how fast the fastest backlog kept growing; None without one, and without updates."""
    if fastest := _fastest_growing(facts):
        return round(fastest.growth, 6)
    return 0.0 if facts.queues.has_load else None


def _fastest_growing(facts: Facts) -> Backlog | None:
    lasting = (one for one in facts.queues.backlogs if one.load_time >= LOAD_TIME_MIN)
    return max((one for one in lasting if one.growth), key=lambda one: one.growth, default=None)


def backlogs(run: ObservedRun) -> Clauses:
    """Describe each queue that had a backlog, and when it was empty again."""
    if fastest := _fastest_growing(run.facts):
        growth = f"the queued {fastest.queue} grew by {fastest.growth:.3g} per second"
        yield Topic.GROWING_BACKLOG, f"{growth} for as long as the load lasted"
    for name in QUEUE_NAMES:
        if (peak := run.facts.queues.peak(name)) is None or peak.depth < BACKLOG:
            continue
        if name == "updates" and not run.facts.queues.has_load:
            continue  # A ring's queue is never empty, and has at most one entry for each member.
        figures: QueueFigures = getattr(run.result.queues, name)
        dropped = f" ({figures.dropped:,} dropped at the limit)" if figures.dropped else ""
        least = run.if_sampled("queues", "at least ")
        backlog = f"{least}{peak.depth:,} {name} were queued on {peak.node}{dropped}"
        yield Topic.BACKLOG, f"{backlog}, and the queues {_draining(run, figures.drained_s)}"


def _draining(run: ObservedRun, drained: float | None) -> str:
    if drained is None:
        return "had not drained when the run ended" if run.is_over else "have not drained yet"
    origin = "the last step" if run.steps else "the start"
    return (
        f"drained {show_seconds(drained)} after {origin}" if drained else f"drained before {origin}"
    )


def _figures(facts: Facts, name: QueueName) -> QueueFigures:
    queues = facts.queues
    if (history := queues.read.get(name)) is None:
        return QueueFigures()
    peak, drained = queues.peak(name), None
    if history.empty_since is not None:
        since = max(queues.last_step, facts.faults.origin)
        drained = round(max(history.empty_since - since, 0.0), 6) if peak else 0.0
    return QueueFigures(peak.depth if peak else 0, drained, history.dropped)
