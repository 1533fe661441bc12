"""Turns what happens in a run, on whatever backend, into the lines of its record."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import chain
from math import floor
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, cast

import msgspec

from swimnomad import __version__
from swimnomad.base.texts import printable
from swimnomad.errors import OperationError
from swimnomad.protocol.swim.remarks import SuspicionEnded
from swimnomad.scenario.runtime.linearizability import AccessOutcome, KeyAccess
from swimnomad.scenario.runtime.observer import Life, RunObserver, ShownPacket
from swimnomad.tools.report.record import (
    VERSION,
    CheckLine,
    CutLine,
    Ending,
    ErrorLine,
    Header,
    HealthLine,
    LeadsLine,
    LifeLine,
    MeetsLine,
    MessageLine,
    NodeLine,
    OperationLine,
    OperationOutcome,
    OverLine,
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

if TYPE_CHECKING:
    from swimnomad.scenario.runtime.result import CheckResult, Result
    from swimnomad.scenario.spec.cluster import Setup

MESSAGES_MAX = 50_000
"""Packets in a record."""
OPERATIONS_MAX = 100_000
"""Client operations in a record; `page/operations.js` has the same number."""
ERRORS_MAX = 2_000
TEXT_MAX = 300
"""Characters of any text: some come from the network."""
_OUTCOMES: Mapping[AccessOutcome, OperationOutcome] = {
    AccessOutcome.DONE: "ok",
    AccessOutcome.NOT_DONE: "failed",
    AccessOutcome.UNKNOWN: "indeterminate",
}


class LineMaker(RunObserver):
    """Makes lines of a record of what happens, and gives each of them to `take`."""

    def __init__(self, take: Callable[[Line], None]) -> None:
        self._take = take
        self.numbers: dict[str, int] = {}
        """Each node that there was a line about, to the number that lines name it by."""
        self._cut: dict[str, None] = {}
        self._leaders: dict[str, tuple[str | None, int]] = {}
        """Region to its leader, and the term."""
        self._messages = 0
        self._operations = 0
        self._errors = 0
        self._met: tuple[float, str] | None = None
        """When an observer met the nodes in `_subjects`; the line is not written yet."""
        self._subjects: list[int] = []

    # --- what the runner does ---------------------------------------------------------------------

    def life(self, now: float, node: str, region: str, life: Life) -> None:
        """Note what a node's process is."""
        number = self._number(now, node, region)
        if life != "absent":
            self._write(LifeLine(_time(now), number, life))
        if life in ("killed", "left"):
            for led, (leader, term) in list(self._leaders.items()):
                if leader == node:
                    self.leader(now, None, term, led)

    def cut(self, now: float, nodes: Collection[str]) -> None:
        """Note which nodes are cut off, and which no longer are."""
        for node in [node for node in self._cut if node not in nodes]:
            del self._cut[node]
            self._write(CutLine(_time(now), self._number(now, node), False))
        for node in nodes:
            if node not in self._cut:
                self._cut[node] = None
                self._write(CutLine(_time(now), self._number(now, node), True))

    def step(
        self, now: float, step: str, word: str, text: str, nodes: Sequence[str], until: float | None
    ) -> None:
        """Note what the scenario did."""
        numbers = tuple(self._number(now, node) for node in nodes)
        end = None if until is None else _time(until)
        self._write(StepLine(_time(now), _text(step), word, _text(text), numbers, end))

    def network_loss(self, now: float, name: str, text: str, nodes: Sequence[str]) -> None:
        """Record the network's own packet loss as a `loss` step that never ends."""
        self.step(now, name, "loss", f"network: {text}", nodes, None)

    def over(self, now: float, step: str) -> None:
        """Note that what a step did has ended."""
        self._write(OverLine(_time(now), _text(step)))

    def check(self, now: float, result: CheckResult) -> None:
        """Note how a check was decided."""
        expected, measured = _text(result.expected), _text(result.measured)
        self._write(CheckLine(_time(now), result.name, result.passed, expected, measured))

    def leader(self, now: float, node: str | None, term: int, region: str) -> None:
        """Note a region's leader."""
        if self._leaders.get(region, (None, 0)) == (node, term):
            return
        self._leaders[region] = node, term
        number = None if node is None else self._number(now, node)
        self._write(LeadsLine(_time(now), number, term, _text(region)))

    def operation(self, now: float, server: str, access: KeyAccess) -> None:
        """Record a client operation, up to `OPERATIONS_MAX`."""
        self._operations += 1
        if self._operations <= OPERATIONS_MAX:
            line = OperationLine(
                time=_time(access.invoked),
                server=self._number(now, server),
                action=access.action.value,
                outcome=_OUTCOMES[access.outcome],
                latency=round(now - access.invoked, 6),
            )
            self._write(line)

    def error(self, now: float, node: str | None, text: str) -> None:
        """Note what went wrong; the first are kept."""
        self._errors += 1
        if self._errors <= ERRORS_MAX:
            number = None if node is None else self._number(now, node)
            self._write(ErrorLine(_time(now), number, _text(text)))

    # --- what nodes report ------------------------------------------------------------------------

    def saw(
        self,
        now: float,
        observer: str,
        subject: str,
        seen: str,
        incarnation: int | None = None,
        accuser: str | None = None,
    ) -> None:
        """Note a view; of those that a node meets at one moment, as when it joins, one line."""
        watcher = self.numbers.get(observer) or self._number(now, observer)
        member = self.numbers.get(subject) or self._number(now, subject)
        if seen == "alive" and incarnation is None and accuser is None:
            if self._met != (now, observer):
                self.finish_line()
                self._met = now, observer
            self._subjects.append(member)
            return
        who = None if accuser is None else self._accuser(accuser)
        self._write(SeesLine(_time(now), watcher, member, cast("Seen", seen), incarnation, who))

    def all_see_all(self, now: float, nodes: Sequence[str]) -> None:
        """Note that a cluster begins converged: one line, and not one for each pair."""
        numbers = tuple(self._number(now, node) for node in nodes)
        self._write(MeetsLine(_time(now), None, numbers))

    def suspicion_ended(
        self, now: float, observer: str, ended: SuspicionEnded, is_close_call: bool | None = None
    ) -> None:
        """Note how a suspicion ended, and how close it was."""
        watcher, member = self._number(now, observer), self._number(now, ended.node)
        how = ended.confirmations, _time(max(ended.left, 0.0)), ended.outcome
        self._write(SuspicionLine(_time(now), watcher, member, *how, is_close_call))

    def refuted(self, now: float, node: str, claim: str, accuser: str, incarnation: int) -> None:
        """Note a refutation."""
        number = self._number(now, node)
        self._write(
            RefutesLine(_time(now), number, _text(claim), self._accuser(accuser), incarnation)
        )

    def health(self, now: float, node: str, score: int) -> None:
        """Note a health score."""
        self._write(HealthLine(_time(now), self._number(now, node), score))

    def sent(self, now: float, kinds: Mapping[str, tuple[int, int]]) -> None:
        """Note what was sent, if anything."""
        if kinds:
            self._write(SentLine(_time(now), dict(kinds)))

    def messages(self, packets: Sequence[ShownPacket]) -> None:
        """Note packets, as long as there is room."""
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

    # --- helpers ----------------------------------------------------------------------------------

    def _number(self, now: float, node: str, region: str = "") -> int:
        number = self.numbers.get(node)
        if number is None:
            number = self.numbers[node] = len(self.numbers)
            self._write(NodeLine(_time(now), number, _text(node), _text(region)))
        return number

    def _accuser(self, name: str) -> int | str:
        number = self.numbers.get(name)
        return _text(name) if number is None else number

    def finish_line(self) -> None:
        """Give away the line that still grows, of the nodes that one of them meets."""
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
    """Writes the record of one run to a file.

    To record agents without a run, call `start` and `stop` in place of `begin` and `end`.
    """

    def __init__(self, path: Path) -> None:
        super().__init__(_drop)
        self.path = path
        self._writer: RecordWriter | None = None

    @property
    def problem(self) -> OSError | None:
        """Why the record is not whole; None if it is."""
        return None if self._writer is None else self._writer.problem

    def begin(self, scenario: Setup, backend: str, seed: int) -> None:
        """Begin the file with what is run."""
        self.start(header_of(scenario, backend, seed))

    def start(self, header: Header) -> None:
        """Begin the file with this line.

        Raises:
            OperationError: If the file cannot be made.
        """
        try:
            self._writer = RecordWriter(self.path, header)
            # A simulation reports its traffic each second, which is often enough to write.
            self._take = self._writer.add if header.backend == "sim" else self._writer.write
        except OSError as error:
            why = (error.strerror or str(error)).lower()
            text = f"the record {self.path} cannot be written: {why}"
            raise OperationError(text, may_have_happened=False) from None

    def sent(self, now: float, kinds: Mapping[str, tuple[int, int]]) -> None:
        """Note what was sent, and write the lines that have waited long enough."""
        super().sent(now, kinds)
        if self._writer is not None:
            self._writer.write_due()

    def end(self, now: float, result: Result) -> None:
        """End the file with the result."""
        self.stop(now, msgspec.to_builtins(result))

    def stop(self, now: float, result: dict[str, object] | None = None) -> None:
        """End the file."""
        self.finish_line()
        if self._writer is not None:
            self._writer.close(Ending(_time(now), result))

    def close(self) -> None:
        """Close the file; one that was not ended tells that its run was cut short."""
        self.finish_line()
        if self._writer is not None:
            self._writer.close()


def _drop(line: Line) -> None:
    """Take a line before the file has begun, or nothing at all."""


def header_of(scenario: Setup, backend: str, seed: int) -> Header:
    """The first line of the record of a run."""
    cluster = scenario.cluster
    return Header(
        VERSION,
        program=__version__,
        scenario=_text(scenario.name),
        description=_text(scenario.description),
        backend=backend,
        seed=seed,
        profile=cluster.profile,
        nodes=len(cluster.node_regions),
    )


def _time(seconds: float) -> float:
    """To the millisecond; `round` takes several times as long."""
    return floor(seconds * 1e3 + 0.5) / 1e3 if abs(seconds) < 1e12 else seconds


def _are_clean(texts: Collection[str]) -> bool:
    """Whether `_text` would change none of them."""
    return max(map(len, texts), default=0) <= TEXT_MAX and "".join(texts).isprintable()


def _text(text: str) -> str:
    """Without control characters and half characters, and no longer than anybody reads."""
    text = text if len(text) <= TEXT_MAX else text[: TEXT_MAX - 1] + "…"
    return printable(text)
