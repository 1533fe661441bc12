"""The figures and clauses on what gossip has carried: user events, queries and tags."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from swimnomad.base.prose import all_of, plural, some_names
from swimnomad.scenario.expect.messages import EventDeliveredCheck
from swimnomad.scenario.facts.deliveries import LossReason
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.tags import TagChange
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.result import EventDelivery, Spread, spread_of
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.scenario.expect.lost_events import loss_text

NAMES_MAX = 3
"""Maximum number of event and query names that a summary describes."""


def event_deliveries(facts: Facts, cluster: ScenarioCluster) -> tuple[EventDelivery, ...]:
    """Return what became of the user events with each name, on the nodes that are running."""
    found = []
    for name, events in facts.deliveries.by_name.items():
        losses = facts.deliveries.losses(
            name, facts.nodes.with_life("running"), cluster.event_buffer
        )
        reasons = sum(losses.values(), Counter[LossReason]())
        delivery = EventDelivery(
            name=name,
            sent=events.count(),
            lost=reasons.total(),
            lost_reasons=dict(reasons.most_common()),
            replayed=events.replays.total() if events.is_identified else None,
        )
        found.append(delivery)
    return tuple(found)


def event_spread(
    scenario: Scenario, facts: Facts, deliveries: Sequence[EventDelivery]
) -> Spread | None:
    """Return the spread of the steps' user events, over all their deliveries.

    In a scenario with checks, the events that no check names are only markers, and do not count.
    """
    checks = [expectation.args for expectation in scenario.expect]
    checked = {check.name for check in checks if isinstance(check, EventDeliveredCheck)}
    delays, lost, nodes = list[float](), 0, facts.nodes.numbering.none()
    for delivery in deliveries:
        name, events = delivery.name, facts.deliveries.by_name[delivery.name]
        if events.sent and (name in checked or not checks):
            delays += events.delays
            lost += delivery.lost
            lacking = facts.deliveries.lacking(name, facts.nodes.with_life("running"))
            nodes |= facts.deliveries.recipients(name) | lacking
    spread = spread_of(delays, len(delays) + lost, 0.0)
    return spread and replace(spread, nodes=len(nodes))


def tag_spread(facts: Facts) -> float | None:
    """Return the longest time until all peers had a tag change; None unless all changes have."""
    delays = [_tag_delay(facts, node, change) for node, change in _tag_changes(facts)]
    known = [delay for delay in delays if delay is not None]
    return round(max(known), 6) if known and len(known) == len(delays) else None


def user_events(run: ObservedRun) -> Clauses:
    """Describe which nodes the user events reached, and which were lost or delivered twice."""
    facts, deliveries = run.facts, run.result.user_events
    is_shown = "event" in _shown_kinds(run)
    worst_first = sorted(deliveries, key=lambda one: (not one.lost, not one.replayed))
    for delivery in worst_first[:NAMES_MAX]:
        name, events = delivery.name, facts.deliveries.by_name[delivery.name]
        if delivery.lost:
            buffer = run.scenario.cluster.event_buffer
            losses = facts.deliveries.losses(name, facts.nodes.with_life("running"), buffer)
            is_final = delivery.lost_reasons.keys() - {"not-arrived"}
            if is_final or is_shown:
                topic = Topic.UNDELIVERED if is_final else Topic.DELIVERY
                so_far = "" if is_final or run.is_over else " so far"
                yield topic, loss_text(name, delivery.sent, losses, buffer) + so_far
        elif is_shown and events.sent and events.arrivals:
            what = f"event {name}" if delivery.sent == 1 else f"all {delivery.sent:,} {name} events"
            recipients = facts.deliveries.recipients(name)
            count, is_all = len(recipients), not facts.nodes.with_life("running") - recipients
            nodes = all_of(count, "node") if is_all else plural(count, "node")
            longest = max(events.delays)
            within = f" within {show_seconds(longest)}" if longest else ""
            yield Topic.DELIVERY, f"{what} reached {nodes}{within}"
        if delivery.replayed:
            who, most = some_names(list(events.replays)), max(events.replays.values())
            again = f"{'up to ' if len(events.replays) > 1 else ''}{plural(most, f'{name} event')}"
            yield Topic.REPLAYS, f"{who} received {again} again after a restart"


def queries(run: ObservedRun) -> Clauses:
    """Describe which nodes have replied to the queries."""
    facts = run.facts
    names = [name for kind, name in facts.messages.sent if kind == "query"]
    for name in names[:NAMES_MAX] if "query" in _shown_kinds(run) else ():
        arrivals = facts.messages.replies(name)
        asked = facts.messages.asked(name, facts.nodes.with_life("running"))
        missing = [node for node in asked if node not in arrivals]
        count = plural(len(arrivals), "node")
        nodes = f"{count} but not {some_names(missing)}" if missing else f"all {count}"
        topic = Topic.UNDELIVERED if missing else Topic.DELIVERY
        yield topic, f"query {name} got replies from {nodes}"


def tags(run: ObservedRun) -> Clauses:
    """Describe how long the tag changes took to reach all peers."""
    facts, changes = run.facts, list(_tag_changes(run.facts))
    for node, change in changes:
        if unaware := [
            one for one in _tag_peers(facts, node, change) if one not in change.arrivals
        ]:
            yield Topic.DELIVERY, f"a tag change of {node} did not reach {some_names(unaware)}"
            return
    if seconds := run.result.tag_spread_s:
        what = "the tag change" if len(changes) == 1 else f"each of {len(changes):,} tag changes"
        yield Topic.DELIVERY, f"{what} reached all peers within {show_seconds(seconds)}"


def _shown_kinds(run: ObservedRun) -> set[str]:
    return {step.args.SENDS for step in run.shown_steps() if step.args.SENDS}


def _tag_changes(facts: Facts) -> Iterator[tuple[str, TagChange]]:
    for node, changes in facts.tags.changes.items():
        yield from ((node, change) for change in changes)


def _tag_peers(facts: Facts, node: str, change: TagChange) -> Iterable[str]:
    """Return the peers that have been running since before a change."""
    nodes = facts.nodes
    peers = (peer for peer in nodes.running_with(node) if peer != node)
    return [peer for peer in peers if nodes.started[peer] <= change.time]


def _tag_delay(facts: Facts, node: str, change: TagChange) -> float | None:
    times = [change.arrivals.get(peer) for peer in _tag_peers(facts, node, change)]
    known = [time for time in times if time is not None]
    return max(known, default=change.time) - change.time if len(known) == len(times) else None
