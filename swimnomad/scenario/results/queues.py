"""The figures and clauses on the gossip queues."""

from __future__ import annotations

from swimnomad.protocol.cluster_events import QueueName
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.queues import QUEUE_NAMES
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


def backlogs(run: ObservedRun) -> Clauses:
    """Describe each queue that had a backlog, and what had to wait in it."""
    for name in QUEUE_NAMES:
        if (peak := run.facts.queues.peak(name)) is None or peak.depth < BACKLOG:
            continue
        text = f"{peak.depth:,} {name} were queued on {peak.node}"
        if peak.end is None:
            text += f", and the queues {'had' if run.is_over else 'have'} not drained"
            text += " when the run ended" if run.is_over else " yet"
        else:
            text += f", and the queues took {show_seconds(peak.end - peak.start)} to drain"
        if dropped := run.facts.queues.read[name].dropped:
            text += f" ({dropped:,} dropped at the limit)"
        yield Topic.BACKLOG, text + _delayed(run, name)


def _delayed(run: ObservedRun, name: QueueName) -> str:
    if name == "intents":
        return ", which delayed the announcements of joins and leaves"
    if name == "events":
        delays = (events.longest_delay for events in run.facts.deliveries.by_name.values())
        delay = max(delays, default=0.0)
        return f", which delayed user events by up to {show_seconds(delay)}" if delay else ""
    # Serf's messages get only the space that memberlist leaves in a packet.
    behind = " and Serf's intents" if run.facts.queues.peak("intents") else ""
    return f", which delayed membership changes{behind}"


def _figures(facts: Facts, name: QueueName) -> QueueFigures:
    queues = facts.queues
    if (history := queues.read.get(name)) is None:
        return QueueFigures()
    peak, drained = queues.peak(name), None
    if history.empty_since is not None:
        since = max(queues.last_step, facts.faults.origin)
        drained = round(max(history.empty_since - since, 0.0), 6) if peak else 0.0
    return QueueFigures(peak.depth if peak else 0, drained, history.dropped)
