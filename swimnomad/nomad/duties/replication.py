"""Replication of ACL policies and global tokens from the authoritative region.

The leader runs one loop for each record type, with one step in flight at a time:

1. List the remote records with a blocking query.
2. Delete local records that no longer exist remotely.
3. Fetch and store missing or changed records, in batches.

Any error restarts the loop with exponential backoff. A new leader starts from scratch and compares
the first listing with all local records.

Policy replication waits for the first successful token listing, which proves that the replication
token is a management token. Any other token sees only some of the policies, and the rest would be
deleted locally.

Source: nomad v1.0.4, nomad/leader.go, replicateACLPolicies, replicateACLTokens.
"""

import random
from collections import deque
from collections.abc import Callable, Iterable, Mapping

from swimnomad.base.timers import CancelTimer, SetTimer
from swimnomad.errors import UsageError
from swimnomad.nomad.api.operations import Read
from swimnomad.nomad.duties import messages as duty
from swimnomad.nomad.duties.copied import GLOBAL_TOKENS, POLICIES, Copied, CopySource, Record
from swimnomad.nomad.duties.view import ServerView
from swimnomad.nomad.interfaces.failures import no_path_to_region
from swimnomad.nomad.state.commands import COMMAND_BYTES_MAX, Command, encode_command

CYCLE_MIN = 0.1
"""Minimum interval in seconds between listings, even if the remote records change more often."""
PAUSE_MIN = 1.0
PAUSE_MAX = 30.0
"""Initial and maximum backoff in seconds.

Nomad always waits the maximum, which delays new tokens whenever the other region changes leader.
"""
BATCH_MAX = 128
"""Records per fetch or delete. A batch of the largest records still fits in one reply."""


class Replication:
    """The leader's replication loops for policies and global tokens.

    Args:
        source: The region to replicate from.
        view: Read access to gossip, Raft and the state store.
        rng: Used to pick a remote server.
        next_number: Returns a unique number for each effect.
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

    def begin(self, now: float) -> list[duty.DutyEffect]:
        """Start replicating after becoming leader."""
        return self._tokens.begin(now) if self._is_wanted else []

    def end(self) -> list[duty.DutyEffect]:
        """Stop replicating after losing leadership."""
        return [*self._tokens.end(), *self._policies.end()]

    def on_timer(self, timer: duty.DutyTimer, now: float) -> list[duty.DutyEffect]:
        """Start the next cycle of the loop that owns this timer."""
        copy = self._tokens if timer is duty.DutyTimer.COPY_TOKENS else self._policies
        return copy.begin(now)

    def on_answer(self, report: duty.RegionAnswered, now: float) -> list[duty.DutyEffect]:
        """Handle a reply or error from the authoritative region."""
        if self._policies.awaits(report.number):
            return self._policies.on_answer(report, now)
        if not self._tokens.awaits(report.number):
            return []
        effects = self._tokens.on_answer(report, now)
        if report.reply is not None and not self._policies.has_begun:
            effects += self._policies.begin(now)
        return effects

    def on_finished(self, report: duty.Finished, now: float) -> list[duty.DutyEffect]:
        """Handle the result of a write, ignoring writes that replication did not propose."""
        for copy in (self._tokens, self._policies):
            if copy.awaits(report.number):
                return copy.on_written(report.error, now)
        return []


class _Copy:
    """The replication loop for one record type."""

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
        self._errors = 0  # since the last complete cycle
        self._index = 0  # of the last fully replicated listing
        self._listed_index = 0
        self._is_listing = False
        self._awaited: int | None = None
        self._is_asking = False
        self._missing: deque[str] = deque()
        self._commands: deque[Command] = deque()

    def awaits(self, number: int) -> bool:
        """Return whether `number` identifies the step in progress."""
        return number == self._awaited

    def begin(self, now: float) -> list[duty.DutyEffect]:
        """Start a cycle by listing the remote records."""
        self.has_begun, self._begun_at, self._is_listing = True, now, True
        self._missing.clear()
        self._commands.clear()
        return self._ask(self._copied.listing(self._source, self._index), now)

    def end(self) -> list[duty.DutyEffect]:
        """Stop the loop and reset its state."""
        effects: list[duty.DutyEffect] = [CancelTimer(self._copied.timer)] if self.has_begun else []
        if self._awaited is not None and self._is_asking:
            effects.append(duty.StopAsking(self._awaited))
        self._forget()
        return effects

    def on_answer(self, report: duty.RegionAnswered, now: float) -> list[duty.DutyEffect]:
        """Handle the reply to a list or fetch request."""
        self._awaited = None
        if report.reply is None:
            return self._fail(report.error, now)
        records, logs = self._copied.read(report.reply), []
        if self._is_listing:
            self._is_listing, self._listed_index = False, report.reply.index
            self._compare(records)
        else:
            logs = self._take(records.values())
        return [*logs, *self._proceed(now)]

    def on_written(self, error: str, now: float) -> list[duty.DutyEffect]:
        """Continue after a successful write, or back off after a failed one."""
        self._awaited = None
        return self._fail(error, now) if error else self._proceed(now)

    def _compare(self, there: Mapping[str, Record]) -> None:
        here = self._copied.kept(self._view.state)
        gone = [key for key in here if key not in there]
        for first in range(0, len(gone), BATCH_MAX):
            self._commands.append(self._copied.delete(tuple(gone[first : first + BATCH_MAX])))
        self._missing.extend(
            key for key, record in there.items() if key not in here or here[key].hash != record.hash
        )

    def _take(self, records: Iterable[Record]) -> list[duty.DutyEffect]:
        """Queue upserts for these records, in batches that fit the command size limit."""
        logs: list[duty.DutyEffect] = []
        fitting: list[Record] = []
        bytes_left = COMMAND_BYTES_MAX
        for record in records:
            try:
                length = self._length(record)
            except UsageError as error:
                text = f"skipped one of the {self._copied.name} from region {self._source.region}"
                logs.append(duty.Log("error", f"{text}: {error}"))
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
        """Return the encoded size of an upsert of this record; raise `UsageError` if invalid."""
        if problem := self._copied.problem(record):
            raise UsageError(problem)
        return len(encode_command(self._copied.upsert((record,))))

    def _proceed(self, now: float) -> list[duty.DutyEffect]:
        """Start the next step of the cycle."""
        if self._commands:
            self._awaited, self._is_asking = self._next_number(), False
            return [duty.Propose(self._awaited, self._commands.popleft())]
        if self._missing:
            count = min(BATCH_MAX, len(self._missing))
            keys = tuple(self._missing.popleft() for _ in range(count))
            return self._ask(self._copied.fetching(self._source, keys), now)
        self._index, self._errors = self._listed_index, 0
        return [SetTimer(self._copied.timer, max(now, self._begun_at + CYCLE_MIN))]

    def _ask(self, request: Read[object], now: float) -> list[duty.DutyEffect]:
        servers = self._view.servers_of(self._source.region)
        if not servers:
            return self._fail(str(no_path_to_region()), now)
        self._awaited, self._is_asking = self._next_number(), True
        return [duty.AskRegion(self._awaited, self._rng.choice(servers), request)]

    def _fail(self, error: str, now: float) -> list[duty.DutyEffect]:
        pause = min(PAUSE_MIN * 2.0**self._errors, PAUSE_MAX)
        self._errors = min(self._errors + 1, 10)
        text = f"failed to replicate {self._copied.name} from region {self._source.region}: {error}"
        return [duty.Log("error", text), SetTimer(self._copied.timer, now + pause)]
