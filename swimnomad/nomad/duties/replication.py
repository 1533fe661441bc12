"""How a region comes to the policies and global tokens of the authoritative one.

Its leader makes two copies side by side, each in a cycle with one step under way at a time:

    list     what is there? That is answered once something has changed, or after some minutes
    delete   what is here and not there
    fetch    what is missing here or has another digest, in batches; each is written at once

An error at any step restarts the cycle after a pause, which doubles with each. Nothing is
remembered between two leads: the first listing is compared with all that is here.

Policies wait for the first list of tokens, which only a management token gets. Any other sees a
part of the policies, and the rest would be deleted here.

Source: nomad v1.0.4, nomad/leader.go, replicateACLPolicies, replicateACLTokens.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Iterable, Mapping

from swimnomad.errors import UsageError
from swimnomad.nomad.api.operations import Read
from swimnomad.nomad.duties.copied import GLOBAL_TOKENS, POLICIES, Copied, CopySource, Record
from swimnomad.nomad.duties.messages import (
    AskRegion,
    CancelTimer,
    DutyEffect,
    DutyTimer,
    Finished,
    Log,
    Propose,
    RegionAnswered,
    SetTimer,
    StopAsking,
)
from swimnomad.nomad.duties.view import ServerView
from swimnomad.nomad.interfaces.failures import no_path_to_region
from swimnomad.nomad.state.commands import COMMAND_BYTES_MAX, Command, encode_command

CIRCLE_MIN = 0.1
"""Seconds between two listings at least, however fast things change there."""
PAUSE_MIN = 1.0
PAUSE_MAX = 30.0
"""Seconds after the first error, and after many. Nomad always waits for the longer time, and so
would a new token whenever the other region changes its leader."""
BATCH_MAX = 128
"""Records asked for, or deleted, together: the longest ones still fit into one answer."""


class Replication:
    """Both copies, as long as this server leads.

    Args:
        source: Where they come from.
        view: What the duties look at.
        rng: Draws the servers that are asked.
        next_number: Numbers effects; none comes twice.
    """

    def __init__(
        self,
        source: CopySource,
        view: ServerView,
        rng: random.Random,
        next_number: Callable[[], int],
    ) -> None:
        self._is_wanted = bool(source.region)
        self._tokens = _Copy(GLOBAL_TOKENS, source, view, rng, next_number)
        self._policies = _Copy(POLICIES, source, view, rng, next_number)

    def begin(self, now: float) -> list[DutyEffect]:
        """This server leads."""
        return self._tokens.begin(now) if self._is_wanted else []

    def end(self) -> list[DutyEffect]:
        """It leads no more."""
        return [*self._tokens.end(), *self._policies.end()]

    def on_timer(self, timer: DutyTimer, now: float) -> list[DutyEffect]:
        """It is time for the next circle of one of them."""
        copy = self._tokens if timer is DutyTimer.COPY_TOKENS else self._policies
        return copy.begin(now)

    def on_answer(self, report: RegionAnswered, now: float) -> list[DutyEffect]:
        """The other region answered, or did not."""
        if self._policies.awaits(report.number):
            return self._policies.on_answer(report, now)
        if not self._tokens.awaits(report.number):
            return []
        effects = self._tokens.on_answer(report, now)
        if report.reply is not None and not self._policies.has_begun:
            effects += self._policies.begin(now)
        return effects

    def on_finished(self, report: Finished, now: float) -> list[DutyEffect]:
        """Something was written, or was not; maybe not for a copy."""
        for copy in (self._tokens, self._policies):
            if copy.awaits(report.number):
                return copy.on_written(report.error, now)
        return []


class _Copy:
    """One kind of records, and how far its circle is."""

    def __init__(
        self,
        copied: Copied,
        source: CopySource,
        view: ServerView,
        rng: random.Random,
        next_number: Callable[[], int],
    ) -> None:
        self._copied, self._source, self._view = copied, source, view
        self._rng, self._next_number = rng, next_number
        self._forget()

    def _forget(self) -> None:
        self.has_begun = False
        self._begun_at = 0.0
        self._errors = 0  # since the last whole circle
        self._index = 0  # of the last listing that was copied
        self._listed_index = 0
        self._is_listing = False
        self._awaited: int | None = None
        self._is_asking = False
        self._missing: deque[str] = deque()
        self._commands: deque[Command] = deque()

    def awaits(self, number: int) -> bool:
        """Whether that is the number of the step that is under way."""
        return number == self._awaited

    def begin(self, now: float) -> list[DutyEffect]:
        """Ask what is there."""
        self.has_begun, self._begun_at, self._is_listing = True, now, True
        self._missing.clear()
        self._commands.clear()
        return self._ask(self._copied.listing(self._source, self._index), now)

    def end(self) -> list[DutyEffect]:
        """Stop, and remember nothing."""
        effects: list[DutyEffect] = [CancelTimer(self._copied.timer)] if self.has_begun else []
        if self._awaited is not None and self._is_asking:
            effects.append(StopAsking(self._awaited))
        self._forget()
        return effects

    def on_answer(self, report: RegionAnswered, now: float) -> list[DutyEffect]:
        """The list came, or records that were asked for."""
        self._awaited = None
        if report.reply is None:
            return self._fail(report.error, now)
        records, logs = self._copied.read(report.reply), []
        if self._is_listing:
            self._is_listing, self._listed_index = False, report.reply.index
            self._compare(records)
        else:
            logs = self._take(records.values())
        return [*logs, *self._go_on(now)]

    def on_written(self, error: str, now: float) -> list[DutyEffect]:
        """A command was kept, or was not."""
        self._awaited = None
        return self._fail(error, now) if error else self._go_on(now)

    def _compare(self, there: Mapping[str, Record]) -> None:
        here = self._copied.kept(self._view.state)
        gone = [key for key in here if key not in there]
        for first in range(0, len(gone), BATCH_MAX):
            self._commands.append(self._copied.delete(tuple(gone[first : first + BATCH_MAX])))
        self._missing.extend(
            key for key, record in there.items() if key not in here or here[key].hash != record.hash
        )

    def _take(self, records: Iterable[Record]) -> list[DutyEffect]:
        """Have records written, as many at a time as a command may hold."""
        logs: list[DutyEffect] = []
        fitting: list[Record] = []
        bytes_left = COMMAND_BYTES_MAX
        for record in records:
            try:
                length = self._length(record)
            except UsageError as error:
                text = f"skipped one of the {self._copied.name} of region {self._source.region}"
                logs.append(Log("error", f"{text}: {error}"))
                continue
            if length > bytes_left:
                self._commands.append(self._copied.upsert(fitting))
                fitting, bytes_left = [], COMMAND_BYTES_MAX
            fitting.append(record)
            bytes_left -= length
        if fitting:
            self._commands.append(self._copied.upsert(fitting))
        return logs

    def _length(self, record: Record) -> int:
        """Bytes of a command with this record alone; raises UsageError if it cannot be kept."""
        if flaw := self._copied.flaw(record):
            raise UsageError(flaw)
        return len(encode_command(self._copied.upsert((record,))))

    def _go_on(self, now: float) -> list[DutyEffect]:
        """The next step of the circle."""
        if self._commands:
            self._awaited, self._is_asking = self._next_number(), False
            return [Propose(self._awaited, self._commands.popleft())]
        if self._missing:
            count = min(BATCH_MAX, len(self._missing))
            keys = tuple(self._missing.popleft() for _ in range(count))
            return self._ask(self._copied.fetching(self._source, keys), now)
        self._index, self._errors = self._listed_index, 0
        return [SetTimer(self._copied.timer, max(now, self._begun_at + CIRCLE_MIN))]

    def _ask(self, request: Read[object], now: float) -> list[DutyEffect]:
        servers = self._view.servers_of(self._source.region)
        if not servers:
            return self._fail(str(no_path_to_region()), now)
        self._awaited, self._is_asking = self._next_number(), True
        return [AskRegion(self._awaited, self._rng.choice(servers), request)]

    def _fail(self, error: str, now: float) -> list[DutyEffect]:
        pause = min(PAUSE_MIN * 2.0**self._errors, PAUSE_MAX)
        self._errors = min(self._errors + 1, 10)
        text = f"failed to copy {self._copied.name} from region {self._source.region}: {error}"
        return [Log("error", text), SetTimer(self._copied.timer, now + pause)]
