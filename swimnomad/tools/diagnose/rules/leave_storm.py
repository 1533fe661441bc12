"""The members keep rebroadcasting a leave, which fills Serf's intent queue.

Before 0.9.3, Serf takes each copy of a second leave of the same member for news
(hashicorp/serf#606). At debug level, every copy is logged. At info level, a member that had left
is forced to leave, and the intent queue then gets far deeper than the joins and leaves can explain.
"""

import math
import re
from collections.abc import Iterator, Sequence
from operator import attrgetter

from swimnomad.base.prose import times
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.model import MEMBER_CHANGES, LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import between, grouped, has_id
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.wording import lasting_between, nodes_text

COPIES_MAX = 100
"""Copies of one leave that a node may receive. It gets about 4 per digit of the pool's size."""
INTENTS_PER_CHANGE = 10
"""Queued intents that one logged join or leave may account for, with a wide margin."""
DRAIN_TIME = 600.0
"""Seconds before a queue warning in which joins and leaves may have filled the queue."""
_DEPTH = re.compile(r"queue depth\W+(\d{1,12})")


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield one explanation for all leaves that are being rebroadcast."""
    ids = "intent-queue-long", "intent-queue-overflow"
    warnings = [line for line in case.open(MessageKind.QUEUE_FULL) if has_id(line, *ids)]
    if copies := _excess_copies(case):
        nodes = list(grouped(copies, attrgetter("subject")))
        start, end = copies[0].time, copies[-1].time
        what = "The leave" if len(nodes) == 1 else "The leaves"
        summary = (
            f"{what} of {nodes_text(case, nodes)} kept being rebroadcast"
            f"{lasting_between(case, start, end)}: copies arrived {times(len(copies))}"
        )
        summary += ", and filled Serf's intent queue" if warnings else ""
        fault = InferredFault(((start, end),))
        yield Explanation("leave-storm", nodes, Fit.CERTAIN, summary, [*copies, *warnings], fault)
    elif warnings and case.hints.leave_fix and _is_unaccounted_for(case, warnings):
        start, end = warnings[0].time, warnings[-1].time
        if leaves := list(_repeated_leaves(case, start - DRAIN_TIME, start)):
            nodes = list(grouped(leaves, attrgetter("subject")))
            summary = (
                f"After a force-leave of {nodes_text(case, nodes)}, which had left already, Serf's"
                f" intent queue held up to {max(map(_depth, warnings)):,} messages. That is far"
                " more than the logged joins and leaves explain, so the second leave is probably"
                " being rebroadcast"
            )
            fault, events = InferredFault(((start, end),)), [*leaves, *warnings]
            yield Explanation("leave-storm", nodes, Fit.LIKELY, summary, events, fault)


def _repeated_leaves(case: PoolCase, start: float, end: float) -> Iterator[LogEvent]:
    """Yield the force-leaves in a period that are about members which had already left.

    Each force-leave is preceded by the line of the earlier leave.
    """
    for line in between(case.of_kind(MessageKind.OTHER), start, end):
        if has_id(line, "force-leave"):
            leaves = between(case.about(line.subject, MessageKind.LEFT), -math.inf, line.time)
            # The force-leave of a failed member logs its first leave at the same moment.
            earlier = [leave for leave in leaves if leave.time < line.time - case.slack]
            if earlier and case.rejoin_time(line.subject, earlier[-1].time) > line.time:
                yield from (earlier[-1], line)


def _excess_copies(case: PoolCase) -> list[LogEvent]:
    """Return the leave intents of each member for which a log has far too many copies."""
    intents = case.of_kind(MessageKind.LEAVE_INTENT)
    members = set()
    for (log, member), copies in grouped(intents, attrgetter("log", "subject")).items():
        # A member can leave once more after each join, and a mixed log has every node's copies.
        joins = sum(join.log == log for join in case.about(member, MessageKind.JOINED))
        receivers = len(case.members) if case.log_of(copies[0]).mixed else 1
        if len(copies) > COPIES_MAX * max(joins, receivers):
            members.add(member)
    return [intent for intent in intents if intent.subject in members]


def _is_unaccounted_for(case: PoolCase, warnings: Sequence[LogEvent]) -> bool:
    """Return whether a node's intent queue is deeper than its logged joins and leaves explain.

    Only a log that is known to show joins and leaves counts.
    """
    changes = grouped(case.of_kind(*MEMBER_CHANGES), attrgetter("log"))
    for log, own in grouped(warnings, attrgetter("log")).items():
        deepest = max(own, key=_depth)
        recent = between(changes[log], own[0].time - DRAIN_TIME, deepest.time)
        # An earlier change shows that the log has this level, and has not been filtered.
        shows_changes = bool(changes[log]) and changes[log][0].time < own[0].time
        if shows_changes and _depth(deepest) > INTENTS_PER_CHANGE * len(recent):
            return True
    return False


def _depth(warning: LogEvent) -> int:
    found = _DEPTH.search(warning.text)
    return int(found[1]) if found else 0


RULE = Rule(
    cause="leave-storm",
    order=4,
    searches=((SearchStage.MESSAGES, search),),
    advice=(
        "Prune the member that has left: {prune}. That may time out, but the queues then drain.",
        "Do not force a member to leave that has left already, which can start the rebroadcasts.",
        "Upgrade any older member to {leave_fix}, which stops the rebroadcasts.",
    ),
    check="set the log level to debug, and see whether `messageLeaveType` repeats for one member",
)
