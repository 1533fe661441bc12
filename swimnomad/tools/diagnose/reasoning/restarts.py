"""The graceful stops that the logs show, and the returns that followed them."""

from dataclasses import dataclass

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent, Logs
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import Leaderless
from swimnomad.tools.diagnose.reasoning.leadership import RETRY_WITHIN
from swimnomad.tools.diagnose.reasoning.wording import node_text

STABILISED_WITHIN = 30.0
"""Seconds in which a returning server may not vote yet: it catches up, and Autopilot waits 10 s."""


@dataclass
class Restart:
    """A node's stop, and its next join or else its next start, if one was logged."""

    stop: LogEvent
    back: LogEvent | None = None

    @property
    def verb(self) -> str:
        """The verb for the node's return, such as `rejoined`."""
        has_joined = self.back is not None and self.back.kind is MessageKind.JOIN_OK
        return "rejoined" if has_joined else "started again"


def restarts_in(logs: Logs) -> list[Restart]:
    """Return the restarts in the order of their stops."""
    restarts: list[Restart] = []
    pending: dict[str, Restart] = {}
    for event in logs.events:
        if event.kind is MessageKind.STOPPING:
            pending[event.writer] = Restart(event)
            restarts.append(pending[event.writer])
        elif event.kind is MessageKind.STARTED and event.writer in pending:
            pending[event.writer].back = event
        elif event.kind is MessageKind.JOIN_OK and event.writer in pending:
            pending.pop(event.writer).back = event
    return restarts


def stop_before(case: PoolCase, period: Leaderless) -> tuple[str, list[LogEvent]]:
    """Return a sentence about the server whose stop led to a period, and its lines, if any."""
    restarts = restarts_in(case.logs) if case.logs.timed else []
    stops = [
        restart.stop
        for restart in restarts
        if restart.stop.writer in (period.former, *case.servers)
        and 0 <= period.start - restart.stop.time <= RETRY_WITHIN
    ]
    if not stops:
        return "", []
    stop = stops[-1]
    name = node_text(case, stop.writer)
    text = f"The leader, {name}," if stop.writer == period.former else f"The server {name}"
    for other in reversed(restarts):
        if other.stop.writer == stop.writer or other.stop.time > stop.time:
            continue
        peer, back = node_text(case, other.stop.writer), other.back
        if back is not None and 0 <= stop.time - back.time <= STABILISED_WITHIN:
            text += f" was stopped {stop.time - back.time:.0f} s after {peer} {other.verb},"
            return f"{text} probably before that was a healthy voter", [back, stop]
        if other.stop.writer in case.servers and (back is None or back.time > stop.time):
            return f"{text} was stopped before {peer} was back", [other.stop, stop]
    return f"{text} was stopped just before", [stop]
