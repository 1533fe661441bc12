"""Raft effects on real stores: ordering, slow and failed writes, and snapshots."""

import threading
from collections.abc import Callable

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from swimnomad.live.storage.raft_directory import MemoryStore
from swimnomad.live.storage.write_queue import StoreWorker
from swimnomad.nomad.server_core.effect_stream import APPLIED_BYTES_PER_TURN, EffectStream
from swimnomad.nomad.state.machine import Applier, pieces_of
from swimnomad.protocol.raft.effects import (
    Answer,
    Apply,
    DiscardSnapshot,
    Emit,
    PersistCompaction,
    PersistEntries,
    PersistSnapshot,
    PersistTerm,
    ReceiveSnapshot,
    Restore,
    Send,
    TakeSnapshot,
)
from swimnomad.protocol.raft.events import LeaderChanged
from swimnomad.protocol.raft.inputs import SnapshotFailed, SnapshotTaken, Ticket
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from swimnomad.protocol.raft.messages import TimeoutNow, TimeoutNowReply
from swimnomad.protocol.raft.servers import Configuration, Server
from tests.live.raft_clusters import PATIENCE, Machine
from tests.live.raft_recorder import Recorder, SlowStore, command

A = "127.0.0.1:4647"
SERVERS = Configuration((Server(A, A),))
TICKET = Ticket(1)


class Stream:
    """An effect stream backed by a store; records outgoing messages."""

    def __init__(self, store: MemoryStore, recorder: Recorder, machine: Machine) -> None:
        self.storage = StoreWorker(store)
        self.applier = Applier(machine)
        self.run_in = self.storage.run_in
        self.effects = EffectStream(
            self.storage,
            self.applier,
            send=lambda effect: recorder.send(effect.to, effect.request, effect.number),
            answer=lambda effect: recorder.answer(effect.ticket, effect.reply),
            receive=lambda effect: recorder.receive(
                effect.ticket, self.storage.sink(effect.ticket)
            ),
            give=recorder.post,
            emit=recorder.emit,
            fail=recorder.fail,
        )
        self.add = self.effects.add


def said(term: int) -> Emit:
    return Emit(LeaderChanged(None, term))


async def test_effects_wait_for_preceding_write_to_be_durable() -> None:
    store, recorder, machine = SlowStore(), Recorder(), Machine()
    stream = Stream(store, recorder, machine)
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        stream.add(
            [
                Send(A, TimeoutNow(), 1),
                PersistEntries((command(1),)),
                Send(A, TimeoutNow(), 2),
                Answer(TICKET, TimeoutNowReply()),
                Apply((command(1),)),
                said(7),
            ]
        )
        await wait_all_tasks_blocked()
        assert recorder.done == ["send 1"]
        assert not machine.applied
        assert len(stream.effects) == 4
        store.let()
        assert await recorder.until(4) == ["send 1", "send 2", "answer 1", "emit 7"]
        assert machine.texts == ["x"]
        assert stream.applier.applied_index == 1
        assert stream.effects.take_result(1) == "1:x"
        assert stream.effects.take_result(1) is None


async def test_pending_writes_are_batched_before_interleaved_effects() -> None:
    store, recorder = SlowStore(), Recorder()
    stream = Stream(store, recorder, Machine())
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        stream.add([PersistTerm(1, None), said(1)])
        await wait_all_tasks_blocked()
        for number in range(2, 5):
            stream.add([PersistEntries((command(number),)), said(number)])
        stream.add([PersistCompaction(1), said(9)])
        store.let()
        await recorder.until(1)
        await wait_all_tasks_blocked()
        assert recorder.done == ["emit 1"]
        store.let()
        assert await recorder.until(5) == ["emit 1", "emit 2", "emit 3", "emit 4", "emit 9"]
        assert [len(changes) for changes in store.writes] == [1, 4]
        assert [type(change) for change in store.writes[1]] == [PersistEntries] * 3 + [
            PersistCompaction
        ]


async def test_write_batch_size_is_limited() -> None:
    store, recorder = SlowStore(), Recorder()
    stream = Stream(store, recorder, Machine())
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        big = PersistEntries((command(1, bytes(9 * 1024 * 1024)),))
        stream.add([big, big, big, said(1)])
        store.let(2)
        await recorder.until(1)
        assert [len(changes) for changes in store.writes] == [2, 1]


async def test_no_effect_runs_after_failed_write() -> None:
    store, recorder, machine = SlowStore(), Recorder(), Machine()
    store.error = OSError(28, "No space left on device")
    stream = Stream(store, recorder, machine)
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        stream.add([PersistTerm(1, None), said(1), Apply((command(1),))])
        store.let()
        assert await recorder.until(1) == ["fail"]
        assert "No space left" in recorder.failures[0]
        stream.add([PersistTerm(2, None), PersistSnapshot(TICKET, snapshot_of(b"")), said(2)])
        assert recorder.done == ["fail", "emit 2"]
        assert len(store.writes) == 1
        assert not machine.applied


async def test_many_entries_are_applied_in_batches() -> None:
    recorder, machine = Recorder(), Machine()
    stream = Stream(MemoryStore(), recorder, machine)
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        stream.add(
            [Apply(tuple(command(start + i) for i in range(256))) for start in range(1, 2049, 256)]
            + [said(1)]
        )
        assert len(machine.applied) == 512
        await recorder.until(1)
        assert len(machine.applied) == 2048


async def test_large_entries_are_applied_in_batches_without_delaying_messages() -> None:
    recorder, machine = Recorder(), Machine()
    stream = Stream(MemoryStore(), recorder, machine)
    entries = tuple(command(index, b"x" * APPLIED_BYTES_PER_TURN) for index in (1, 2, 3))
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        stream.add([Apply(entries), said(1), Send(A, TimeoutNow(), 1), said(2)])
        assert (len(machine.applied), recorder.done) == (1, ["send 1"])
        await recorder.until(2)
        assert (len(machine.applied), recorder.done) == (3, ["send 1", "emit 1", "emit 2"])


async def test_heartbeats_continue_while_loading_restored_state() -> None:
    store, recorder, machine, may_finish = MemoryStore(), Recorder(), Machine(), threading.Event()
    stream = Stream(store, recorder, machine)

    def load_slowly(data):
        assert may_finish.wait(PATIENCE)
        return machine.read(data), 1

    stream.applier.read_saved = load_slowly
    restore = LogEntry(1, 1, EntryKind.RESTORE, next(pieces_of(b"1 restored")))
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        stream.add([Apply((restore, command(2))), said(1)])
        stream.add([PersistTerm(2, None), Send(A, TimeoutNow(), 1), Apply((command(3),))])
        stream.add([Answer(TICKET, TimeoutNowReply())])
        assert (recorder.done, machine.texts) == (["send 1", "answer 1"], [])
        may_finish.set()
        assert await recorder.until(4) == ["send 1", "answer 1", "emit restored", "emit 1"]
        assert machine.texts == ["restored", "x", "x"]


def snapshot_of(data: bytes, index: int = 3) -> Snapshot:
    return Snapshot(index, 1, SERVERS, 1, len(data))


@pytest.mark.parametrize("store_of", [MemoryStore, SlowStore])
async def test_snapshot_is_taken_stored_and_sent(store_of: Callable[[], MemoryStore]) -> None:
    store, recorder, machine = store_of(), Recorder(), Machine()
    stream = Stream(store, recorder, machine)
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        entries = tuple(command(index, b"text") for index in (1, 2, 3))
        stream.add([Apply(entries), TakeSnapshot(snapshot_of(b""))])
        (taken,) = await recorder.until(1)
        assert taken == SnapshotTaken(snapshot_of(b"1 text\n2 text\n3 text"))
        pieces = stream.storage.pieces(taken.snapshot)
        assert b"".join([piece async for piece in pieces]) == machine.snapshot()
        machine.applied = []
        stream.add([Restore(taken.snapshot), said(1)])
        await recorder.until(2)
        assert machine.texts == ["text"] * 3
        assert stream.applier.applied_index == 3


async def test_snapshot_is_discarded_if_storing_fails() -> None:
    store, recorder = SlowStore(), Recorder()
    store.error = OSError(28, "No space left on device")
    stream = Stream(store, recorder, Machine())
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        stream.add([TakeSnapshot(snapshot_of(b""))])
        (failed,) = await recorder.until(1)
        assert isinstance(failed, SnapshotFailed)
        assert not recorder.failures


@pytest.mark.parametrize("store_of", [MemoryStore, SlowStore])
async def test_received_snapshot_replaces_state(
    store_of: Callable[[], MemoryStore],
) -> None:
    store, recorder, machine = store_of(), Recorder(), Machine()
    stream = Stream(store, recorder, machine)
    data = b"5 five\n6 six"
    async with trio.open_nursery() as nursery:
        stream.run_in(nursery)
        stream.add([ReceiveSnapshot(TICKET, snapshot_of(data, 6))])
        await recorder.sinks[TICKET].write(data[:4])
        await recorder.sinks[TICKET].write(data[4:])
        stream.add(
            [
                PersistSnapshot(TICKET, snapshot_of(data, 6)),
                Restore(snapshot_of(data, 6)),
                Answer(TICKET, TimeoutNowReply()),
            ]
        )
        assert await recorder.until(2) == ["receive 1", "answer 1"]
        assert machine.texts == ["five", "six"]


async def test_unwanted_snapshot_is_discarded() -> None:
    store, recorder = MemoryStore(), Recorder()
    stream = Stream(store, recorder, Machine())
    for end in (DiscardSnapshot(TICKET), Answer(TICKET, TimeoutNowReply())):
        stream.add([ReceiveSnapshot(TICKET, snapshot_of(b"abc"))])
        sink = recorder.sinks[TICKET]
        await sink.write(b"a")
        stream.add([end])
        await sink.write(b"bc")
        with pytest.raises(OSError, match="was discarded"):
            sink.keep(snapshot_of(b"abc"))


async def test_invalid_snapshot_stops_the_node() -> None:
    store, recorder = MemoryStore(), Recorder()
    stream = Stream(store, recorder, Machine())
    stream.add([ReceiveSnapshot(TICKET, snapshot_of(b"abc"))])
    await recorder.sinks[TICKET].write(b"abc")
    stream.add([PersistSnapshot(TICKET, snapshot_of(b"abc")), Restore(snapshot_of(b"abc"))])
    assert recorder.failures == ["this is no snapshot"]
