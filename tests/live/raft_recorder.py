"""A store with blocking writes, and a transport that records messages."""

import threading
from collections.abc import Sequence
from typing import Any

import trio

from swimnomad.live.storage.raft_directory import Draft, MemoryStore
from swimnomad.protocol.raft.effects import Change
from swimnomad.protocol.raft.events import StateReplaced
from swimnomad.protocol.raft.inputs import Ticket
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from tests.live.raft_clusters import PATIENCE


class SlowStore(MemoryStore):
    """A store whose writes block until released."""

    is_instant = False

    def __init__(self) -> None:
        super().__init__()
        self.writes: list[list[Change]] = []
        self.error: OSError | None = None
        self._gate = threading.Semaphore(0)

    def let(self, count: int = 1) -> None:
        self._gate.release(count)

    def write(self, changes: Sequence[Change]) -> None:
        assert self._gate.acquire(timeout=PATIENCE)
        self.writes.append(list(changes))
        if self.error is not None:
            raise self.error

    def keep(self, draft: Draft, snapshot: Snapshot) -> None:
        if self.error is not None:
            raise self.error
        super().keep(draft, snapshot)


class Recorder:
    """A fake transport that records messages, posted inputs and failures."""

    def __init__(self) -> None:
        self.done: list[Any] = []
        self.posted: list[Any] = []
        self.failures: list[str] = []
        self.sinks: dict[Ticket, Any] = {}
        self.changed = trio.Event()

    def _note(self, what: Any) -> None:
        self.done.append(what)
        self.changed.set()
        self.changed = trio.Event()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        task_status.started()

    def send(self, to: str, request: Any, number: int, contents: Any = None) -> None:
        self._note(f"send {number}")

    def answer(self, ticket: Ticket, reply: Any) -> None:
        self._note(f"answer {ticket.number}")

    def receive(self, ticket: Ticket, sink: Any) -> None:
        self.sinks[ticket] = sink
        self._note(f"receive {ticket.number}")

    def post(self, incoming: Any) -> None:
        self.posted.append(incoming)
        self._note(incoming)

    def emit(self, event: Any) -> None:
        self._note("emit restored" if isinstance(event, StateReplaced) else f"emit {event.term}")

    def fail(self, reason: str) -> None:
        self.failures.append(reason)
        self._note("fail")

    async def until(self, count: int) -> list[Any]:
        with trio.fail_after(PATIENCE):
            while len(self.done) < count:
                await self.changed.wait()
        return self.done


def command(index: int, text: bytes = b"x") -> LogEntry:
    return LogEntry(index, 1, EntryKind.COMMAND, text)
