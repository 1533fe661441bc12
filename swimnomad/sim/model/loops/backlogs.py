"""Counts the alive messages about settled members, which a new member queues when it joins.

They are stale to every receiver, so only their number and their sizes matter. The sizes decide how
much of each packet is left for Serf's intents: a queue sends equally long messages together, and
fills a gap with any shorter one. A `Backlog` therefore has a `Cohort` for each `SizeClass`.
"""

from swimnomad.sim.model.loops.layout import Cohort, Pool
from swimnomad.sim.model.loops.schedule import random_below, random_fraction
from swimnomad.sim.model.loops.structs import loop

NO_CLASS = -1


@loop
def cohort_of(pool: Pool, member: int, size_class: int) -> Cohort:
    """Return the messages of one size in a member's backlog."""
    return pool.cohorts[member * pool.settings.size_class_count + size_class]


@loop
def fill_backlog(pool: Pool, member: int, count: int, place: int) -> None:
    """Replace a member's backlog with new messages, which follow a place in its lane."""
    backlog, filled = pool.members[member].backlog, 0
    backlog.depth, backlog.place = count, place
    for size_class in range(pool.settings.size_class_count):
        cohort = cohort_of(pool, member, size_class)
        end = int(count * pool.settings.size_classes[size_class].cumulative + 0.5)
        cohort.count = cohort.depth = end - filled
        cohort.sent, filled = 0, end


@loop
def add_to_backlog(pool: Pool, member: int, transmits: int) -> None:
    """Add a message of a random size, which has been sent this many times."""
    if pool.members[member].backlog.depth == 0:
        fill_backlog(pool, member, 0, 0)
    fraction, size_class = random_fraction(pool), 0
    while pool.settings.size_classes[size_class].cumulative < fraction:
        size_class += 1
    cohort = cohort_of(pool, member, size_class)
    forget_finished(cohort)
    cohort.count = cohort.depth = cohort.depth + 1
    cohort.sent += transmits
    pool.members[member].backlog.depth += 1


@loop
def is_in_backlog(pool: Pool, member: int) -> bool:
    """Decide whether a member's backlog has the message about one of the live, settled members."""
    depth = pool.members[member].backlog.depth
    return depth > 0 and random_below(pool, pool.state.settled_live) < depth


@loop
def remove_from_backlog(pool: Pool, member: int) -> None:
    """Remove a random message, if any is left, because a newer claim replaces it."""
    backlog, size_class = pool.members[member].backlog, 0
    if backlog.depth == 0:
        return
    position = random_below(pool, backlog.depth)
    while position >= cohort_of(pool, member, size_class).depth:
        position -= cohort_of(pool, member, size_class).depth
        size_class += 1
    cohort = cohort_of(pool, member, size_class)
    cohort.sent -= cohort.sent // cohort.count
    cohort.count -= 1
    cohort.depth -= 1
    backlog.depth -= 1


@loop
def trim_backlog(pool: Pool, member: int, excess: int) -> int:
    """Drop up to `excess` messages, the shortest first. Return how many more have to be dropped."""
    backlog = pool.members[member].backlog
    for size_class in range(pool.settings.size_class_count - 1, -1, -1):
        cohort = cohort_of(pool, member, size_class)
        dropped = min(excess, cohort.depth)
        cohort.depth -= dropped
        backlog.depth -= dropped
        excess -= dropped
        forget_finished(cohort)
    return excess


@loop
def forget_finished(cohort: Cohort) -> None:
    """Reduce the totals of a cohort to those of the messages that are still queued."""
    if cohort.depth < cohort.count:
        cohort.sent, cohort.count = cohort.sent // cohort.count * cohort.depth, cohort.depth


@loop
def cohort_transmits(pool: Pool, member: int, size_class: int) -> int:
    """Return the transmit count of the next message of a size."""
    cohort = cohort_of(pool, member, size_class)
    return (cohort.sent + pool.state.backlog_part.counts[size_class]) // cohort.count


@loop
def next_size_class(pool: Pool, member: int, space: int) -> int:
    """Return the class of the next message that fits into `space` bytes, or `NO_CLASS`."""
    part, chosen, fewest = pool.state.backlog_part, NO_CLASS, 0
    if part.count == pool.members[member].backlog.depth:
        return NO_CLASS
    for size_class in range(pool.settings.size_class_count):
        is_left = part.counts[size_class] < cohort_of(pool, member, size_class).depth
        if is_left and pool.settings.size_classes[size_class].size <= space:
            transmits = cohort_transmits(pool, member, size_class)
            if chosen == NO_CLASS or transmits < fewest:
                chosen, fewest = size_class, transmits
    return chosen


@loop
def take_from_backlog(pool: Pool, size_class: int) -> int:
    """Put a message into the packet, and return its bytes."""
    part, size = pool.state.backlog_part, pool.settings.size_classes[size_class].size
    part.counts[size_class] += 1
    part.count += 1
    part.bytes += size
    return size


@loop
def requeue_backlog(pool: Pool, member: int, limit: int) -> None:
    """Count one transmission of the packet's messages, and remove those that reach `limit`."""
    part, backlog = pool.state.backlog_part, pool.members[member].backlog
    part.count = part.bytes = backlog.depth = 0
    for size_class in range(pool.settings.size_class_count):
        cohort = cohort_of(pool, member, size_class)
        if part.counts[size_class]:
            cohort.sent += part.counts[size_class]
            cohort.depth = max(min(cohort.count, cohort.count * limit - cohort.sent), 0)
            part.counts[size_class] = 0
        backlog.depth += cohort.depth
