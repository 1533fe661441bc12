"""Convert the events of a run into record lines and write them to a file."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from datetime import UTC, datetime
from itertools import chain
from math import floor
from operator import itemgetter
from pathlib import Path
from typing import cast

import msgspec

from swimnomad.base.texts import printable
from swimnomad.base.version import __version__
from swimnomad.errors import OperationError, error_text
from swimnomad.protocol.cluster_events import (
    ClaimRefuted,
    ErrorOccurred,
    FaultEnded,
    HealthScoreChanged,
    IsolationChanged,
    LeadershipChanged,
    Life,
    LifeChanged,
    RunEvent,
    StepDone,
    SuspicionResolved,
    TrafficSampled,
    ViewChanged,
    ignore,
)
from swimnomad.scenario.facts.events import (
    AppLogged,
    AppMessagesCaptured,
    CheckDecided,
    LeavingChanged,
    NetworkLossSet,
    NetworkStalled,
    PacketsCaptured,
    PoolSampled,
    RaftViewChanged,
    RunClosed,
    RunStarted,
    ShownPacket,
    StartedConverged,
)
from swimnomad.scenario.facts.messages import ClientOperation
from swimnomad.scenario.facts.queues import NOTABLE_DEPTH, QueueDepthSeen
from swimnomad.scenario.results.result import RunEnded, flat_fields
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.tools.report.record import (
    VERSION,
    AppLogLine,
    CheckLine,
    CutLine,
    Ending,
    ErrorLine,
    FollowsLine,
    Header,
    HealthLine,
    LeadsLine,
    LeavingLine,
    LifeLine,
    MeetsLine,
    MessageLine,
    NodeLine,
    OmittedLine,
    OperationLine,
    OverLine,
    PoolLine,
    QueuesLine,
    RefutesLine,
    Seen,
    SeesLine,
    SentLine,
    StepLine,
    SuspicionLine,
)
from swimnomad.tools.report.record import (
    RecordLine as Line,
)
from swimnomad.tools.report.writer import RecordWriter
lazy from swimnomad.scenario.spec.initial_conditions import Setup

MESSAGES_MAX = 50_000
"""Maximum number of gossip packets in a record."""
OPERATIONS_MAX = 100_000
"""Maximum number of client operations in a record."""
ERRORS_MAX = 2_000
LOG_LINES_MAX = 10_000
"""Maximum number of application log lines of each level, so that errors are not crowded out."""
TEXT_MAX = 300
"""Maximum length of a string in characters, because some strings come from the network."""
_FILE_EVENTS = frozenset((RunStarted, TrafficSampled, PoolSampled, RunEnded, RunClosed))


class LineMaker:
    """An observer that converts events into record lines and passes each line to `take`."""

    def __init__(self, take: Callable[[Line], None]) -> None:
        self._take = take
        self.numbers: dict[str, int] = {}
        """The number that identifies each node in the record, by node name."""
        self._isolated: dict[str, None] = {}
        self._leaders: dict[str, tuple[str | None, int]] = {}
        """Leader and term, by region."""
        self._messages = 0
        self._operations = 0
        self._errors = 0
        self._logged: Counter[str] = Counter()
        self._met: tuple[float, str] | None = None
        """Time and observer of the pending `meets` line, which will list `_subjects`."""
        self._subjects: list[int] = []
        self._depths: dict[str, int] = {}
        """The latest depth of each kind of queue."""
        self._deepest: dict[str, int] = {}
        """The greatest depths since the previous traffic sample."""
        self._written_depths: dict[str, int] = {}
        self._sampled_at = 0.0

    def __call__(self, event: RunEvent) -> None:
        number, write = self._number, self._write
        match event:  # Cases are tried in order, so the frequent events come first.
            case ViewChanged():
                self._write_view(event)
            case SuspicionResolved():
                self._write_suspicion(event)
            case HealthScoreChanged(now, node, score):
                write(HealthLine(_time(now), number(now, node), score))
            case QueueDepthSeen(now, queue, depth):
                self._depths[queue] = depth
                # A cluster that starts converged drops its first announcements at time 0.
                self._deepest[queue] = max(self._deepest.get(queue, 0), depth) if now else depth
            case TrafficSampled(now, kinds):
                if kinds:
                    write(SentLine(_time(now), dict(kinds)))
                self._write_queues(now)
            case PacketsCaptured(packets):
                self._write_packets(packets)
            case ClaimRefuted(now, node, claim, accuser, incarnation):
                refuter, source = number(now, node), self._number_or_name(accuser)
                write(RefutesLine(_time(now), refuter, _text(claim), source, incarnation))
            case ClientOperation():
                self._write_operation(event)
            case _:
                self._write_rare(event)

    def _write_rare(self, event: RunEvent) -> None:
        match event:
            case AppMessagesCaptured():
                self._write_app_messages(event)
            case PoolSampled(now):
                self._write(PoolLine(_time(now), *msgspec.structs.astuple(event)[1:]))
            case LifeChanged(now, node, region, life):
                self._write_life(now, node, region, life)
            case IsolationChanged(now, isolated):
                self._write_isolation(now, isolated)
            case LeadershipChanged(now, leader, term, region):
                self._write_leader(now, leader, term, region)
            case RaftViewChanged(now, server, view):
                followed = self._number_or_name(view.leader) if view and view.leader else None
                peers = tuple(map(self._number_or_name, view.peers)) if view else None
                self._write(FollowsLine(_time(now), self._number(now, server), followed, peers))
            case LeavingChanged(now, observer, subject, is_leaving):
                pair = self._number(now, observer), self._number(now, subject)
                self._write(LeavingLine(_time(now), *pair, is_leaving))
            case StepDone():
                self._write_step(event)
            case NetworkStalled(now, name, text, nodes, until):
                text = f"network stall: {text}"
                self._write_step(StepDone(now, name, "stall", text, nodes, until))
            case NetworkLossSet(now, name, text, nodes):
                self._write_step(StepDone(now, name, "loss", f"network: {text}", nodes, None))
            case FaultEnded(now, step):
                self._write(OverLine(_time(now), _text(step)))
            case CheckDecided(now, result):
                texts = _text(result.expected), _text(result.measured)
                self._write(
                    CheckLine(_time(now), result.name, result.passed, *texts, result.unknown)
                )
            case StartedConverged(now, nodes):
                numbers = tuple(self._number(now, node) for node in nodes)
                self._write(MeetsLine(_time(now), None, numbers))
            case AppLogged(now, node, level, text) if self._logged[level] <= LOG_LINES_MAX:
                self._logged[level] += 1
                if self._logged[level] > LOG_LINES_MAX:
                    text = f"Later {level} lines are not recorded."
                self._write(
                    AppLogLine(_time(now), self._number(now, node), _text(level), _text(text))
                )
            case ErrorOccurred(now, source, text) if self._errors < ERRORS_MAX:
                self._errors += 1
                number = None if source is None else self._number(now, source)
                self._write(ErrorLine(_time(now), number, _text(text)))
            case _:
                pass

    def _write_suspicion(self, event: SuspicionResolved) -> None:
        now, ended = event.time, event.ended
        line = SuspicionLine(
            time=_time(now),
            observer=self._number(now, event.observer),
            subject=self._number(now, ended.node),
            confirmations=ended.confirmations,
            seconds_left=_time(max(ended.left, 0.0)),
            outcome=ended.outcome,
            is_close_call=event.is_close_call,
        )
        if event.is_close_call:
            line = msgspec.structs.replace(
                line,
                fault=event.fault,
                fault_node=self._number(now, event.fault_node) if event.fault_node else None,
                fault_start_s=event.fault_start_s,
                fault_had_ended=event.fault_had_ended,
            )
        self._write(line)

    def _write_life(self, now: float, node: str, region: str, life: Life) -> None:
        number = self._number(now, node, region)
        if life != "absent":
            self._write(LifeLine(_time(now), number, life))
        if life in ("killed", "left"):  # A dead leader cannot report that it lost leadership.
            for led, (leader, term) in list(self._leaders.items()):
                if leader == node:
                    self._write_leader(now, None, term, led)

    def _write_isolation(self, now: float, nodes: Collection[str]) -> None:
        for node in [node for node in self._isolated if node not in nodes]:
            del self._isolated[node]
            self._write(CutLine(_time(now), self._number(now, node), False))
        for node in nodes:
            if node not in self._isolated:
                self._isolated[node] = None
                self._write(CutLine(_time(now), self._number(now, node), True))

    def _write_step(self, event: StepDone) -> None:
        numbers = tuple(self._number(event.time, node) for node in event.nodes)
        end = None if event.until is None else _time(event.until)
        step, text = _text(event.step), _text(event.text)
        self._write(StepLine(_time(event.time), step, event.word, text, numbers, end))

    def _write_leader(self, now: float, node: str | None, term: int, region: str) -> None:
        if self._leaders.get(region, (None, 0)) == (node, term):
            return
        self._leaders[region] = node, term
        number = None if node is None else self._number(now, node)
        self._write(LeadsLine(_time(now), number, term, _text(region)))

    def _write_operation(self, event: ClientOperation) -> None:
        self._operations += 1
        if self._operations <= OPERATIONS_MAX:
            invoked, action, outcome = event.summary
            line = OperationLine(
                time=_time(invoked),
                server=self._number(event.time, event.server),
                action=action,
                outcome=outcome,
                latency=round(event.time - invoked, 6),
            )
            self._write(line)

    def _write_view(self, event: ViewChanged) -> None:
        now, observer, incarnation = event.time, event.observer, event.incarnation
        watcher = self.numbers.get(observer) or self._number(now, observer)
        member = self.numbers.get(event.subject) or self._number(now, event.subject)
        if event.seen == "alive" and incarnation is None and event.accuser is None:
            # A joining node learns of many members at once, so they share one line.
            if self._met != (now, observer):
                self.finish_line()
                self._met = now, observer
            self._subjects.append(member)
            return
        accuser = None if event.accuser is None else self._number_or_name(event.accuser)
        seen = cast("Seen", event.seen)
        self._write(SeesLine(_time(now), watcher, member, seen, incarnation, accuser))

    def _write_queues(self, now: float) -> None:
        depths = {queue: depth for queue, depth in self._deepest.items() if depth}
        if depths != self._written_depths:
            is_notable = max(depths.values(), default=0) >= NOTABLE_DEPTH
            self._write(QueuesLine(_time(now), depths, _time(self._sampled_at), is_notable))
        self._sampled_at = now
        self._written_depths, self._deepest = depths, dict(self._depths)

    def _write_packets(self, packets: Sequence[ShownPacket]) -> None:
        packets = packets[: MESSAGES_MAX - self._messages]
        self._messages += len(packets)
        self.finish_line()
        numbers, take = self.numbers, self._take
        is_clean = _are_clean(set(chain.from_iterable(map(itemgetter(-1), packets))))
        for sent, source, target, way, arrived, texts in packets:
            if source not in numbers or target not in numbers:
                self._number(sent, source)
                self._number(sent, target)
            take(
                MessageLine(
                    floor(sent * 1e4 + 0.5) / 1e4,  # a packet may take less than a millisecond
                    numbers[source],
                    numbers[target],
                    way,
                    arrived and floor(arrived * 1e4 + 0.5) / 1e4,
                    texts if is_clean else tuple(map(_text, texts)),
                )
            )

    def _write_app_messages(self, event: AppMessagesCaptured) -> None:
        for sent, source, target, transport, arrived, size, text in event.describe():
            ends = self._number(sent, source), self._number(sent, target)
            arrival = None if arrived is None else round(arrived, 6)
            self._write(MessageLine(round(sent, 6), *ends, transport, arrival, (text,), size))
        if event.omitted:
            start, until = _time(event.omitted_from), _time(event.omitted_until)
            self._write(OmittedLine(start, until, event.omitted))

    def preview(self, events: Iterable[RunEvent]) -> list[Line]:
        """Return the lines that the events would add, without adding them."""
        lines: list[Line] = []
        maker = LineMaker(lines.append)
        maker.numbers = dict(self.numbers)
        for event in events:
            maker(event)
        return lines

    def _number(self, now: float, node: str, region: str = "") -> int:
        number = self.numbers.get(node)
        if number is None:
            number = self.numbers[node] = len(self.numbers)
            self._write(NodeLine(_time(now), number, _text(node), _text(region)))
        return number

    def _number_or_name(self, name: str) -> int | str:
        number = self.numbers.get(name)
        return _text(name) if number is None else number

    def finish_line(self) -> None:
        """Emit the pending `meets` line, if there is one."""
        if self._met is None:
            return
        (now, observer), subjects = self._met, tuple(self._subjects)
        self._met = None
        self._subjects.clear()
        self._write(MeetsLine(_time(now), self.numbers[observer], subjects))

    def _write(self, line: Line) -> None:
        if self._met is not None and not isinstance(line, NodeLine):
            self.finish_line()
        self._take(line)


class Recorder(LineMaker):
    """An observer that writes the record of one run to a file.

    To record agents outside a scenario run, call `start`, `stop` and `close` directly.
    """

    def __init__(self, path: Path) -> None:
        super().__init__(ignore)
        self.path = path
        self._writer: RecordWriter | None = None

    @property
    def problem(self) -> OSError | None:
        """The write error that left the record incomplete, or None."""
        return None if self._writer is None else self._writer.problem

    def __call__(self, event: RunEvent) -> None:
        LineMaker.__call__(self, event)
        if type(event) not in _FILE_EVENTS:  # One lookup is cheaper than trying every case.
            return
        match event:
            case RunStarted(scenario, backend, seed):
                self.start(header_of(scenario, backend, seed))
            case TrafficSampled() | PoolSampled() if self._writer is not None:
                self._writer.write_due()
            case RunEnded(now, result):
                self.stop(now, flat_fields(result))
            case RunClosed():
                self.close()
            case _:
                pass

    def start(self, header: Header) -> None:
        """Create the file and write its header.

        Raises:
            OperationError: If the file cannot be created.
        """
        try:
            self._writer = RecordWriter(self.path, header)
            # A simulation reports its traffic each second, which is often enough to write.
            is_simulated = capabilities(header.backend).is_simulated
            self._take = self._writer.add if is_simulated else self._writer.write
        except OSError as error:
            text = f"the record {self.path} cannot be written: {error_text(error)}"
            raise OperationError(text, may_have_happened=False) from None

    def stop(self, now: float, result: dict[str, object] | None = None) -> None:
        """Write the final line, which marks the record as complete, and close the file."""
        self.finish_line()
        if self._writer is not None:
            self._writer.close(Ending(_time(now), result))

    def close(self) -> None:
        """Close the file. Without a prior `stop`, readers treat the run as interrupted."""
        self.finish_line()
        if self._writer is not None:
            self._writer.close()


def header_of(scenario: Setup, backend: str, seed: int) -> Header:
    """Return the header line for the record of a run."""
    cluster = scenario.cluster
    return Header(
        VERSION,
        program=__version__,
        scenario=_text(scenario.name),
        description=_text(scenario.description),
        backend=backend,
        seed=seed,
        profile=cluster.profile,
        nodes=sum(cluster.sizes.values()),
    )


def _time(seconds: float) -> float:
    """Round to milliseconds, several times faster than `round`."""
    return floor(seconds * 1e3 + 0.5) / 1e3 if abs(seconds) < 1e12 else seconds


def _are_clean(texts: Collection[str]) -> bool:
    """Return whether `_text` would leave all of these strings unchanged."""
    return max(map(len, texts), default=0) <= TEXT_MAX and "".join(texts).isprintable()


def _text(text: str) -> str:
    """Truncate to `TEXT_MAX`, and escape control characters and lone surrogates."""
    text = text if len(text) <= TEXT_MAX else text[: TEXT_MAX - 1] + "…"
    return printable(text)


def describe_recording(first: str, nodes: int) -> Header:
    """Return the record header for a running cluster.

    Args:
        first: The cluster's title, or the address of the agent used to discover the others.
        nodes: Number of live members.
    """
    started = datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    text = f"Recording of a live cluster, started {started} via {first}"
    return Header(
        VERSION,
        program=__version__,
        scenario="recording",
        description=printable(text),
        backend="agents",
        nodes=nodes,
    )
