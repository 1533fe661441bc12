"""Raft on live servers: leadership, write outcomes, and slow or failing disks."""

import socket
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import trio
from trio.testing import MockClock, wait_all_tasks_blocked

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.agent.raft_wiring import LiveConsensus
from swimnomad.live.rpc.dialling import dial_tcp
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.listener import serve_rpc
from swimnomad.live.rpc.raft.codec import encode_request
from swimnomad.live.rpc.raft.transport import RaftTransport
from swimnomad.live.runtime.inbox import Inbox
from swimnomad.live.storage.raft_directory import DiskStore
from swimnomad.nomad.interfaces.raft_api import (
    LeadershipReady,
    NotWritten,
    RaftPeer,
    WriteCommitted,
)
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.effects import PersistEntries, PersistTerm
from swimnomad.protocol.raft.inputs import Introduce, Ticket
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from swimnomad.protocol.raft.messages import AppendEntries
from swimnomad.protocol.raft.servers import Configuration, Server
from tests.live.raft_clusters import PATIENCE, Cluster, Machine, Member, address_of, cluster, peers
from tests.live.raft_recorder import Recorder, SlowStore, command
from tests.live.rpc.rpc_support import FakeService

A = "127.0.0.1:4647"
SERVERS = Configuration((Server(A, A),))
TICKET = Ticket(1)
FAST = {"heartbeat_timeout": 0.05, "election_timeout": 0.05, "leader_lease": 0.04}


def soon(seconds: float = 5.0) -> float:
    return trio.current_time() + seconds


# --- in-memory clusters in virtual time -----------------------------------------------------------


async def test_three_servers_elect_leader_and_replicate_writes(
    autojump_clock: MockClock,
) -> None:
    async with cluster("abc") as made:
        leader = await made.leader()
        assert trio.current_time() < 5
        seen: list[object] = []
        leader.raft.hub.listen(seen.append)
        assert await leader.raft.propose(b"one", soon()) == "4:one"  # type: ignore[comparison-overlap]
        await leader.raft.read_index(soon())
        (took,) = (event.seconds for event in seen if isinstance(event, WriteCommitted))
        assert 0 <= took < 1
        for member in made.members.values():
            assert await member.machine.until(1) == ["one"]
            assert [peer.id for peer in member.raft.configuration] == list(map(address_of, "abc"))
            assert member.raft.leads is (member is leader)
            assert member.raft.is_ready is (member is leader)
        status = leader.raft.status
        assert (status.role, status.applied_index, status.fsm_pending) == ("Leader", 4, 0)
        assert "cluster leadership acquired" in leader.log


async def test_follower_rejects_writes_with_nomad_error_message(autojump_clock: MockClock) -> None:
    async with cluster("abc") as made:
        leader = await made.leader()
        follower = next(m for m in made.members.values() if m is not leader)
        for ask in (
            lambda: follower.raft.propose(b"x", soon()),
            lambda: follower.raft.read_index(soon()),
            lambda: follower.raft.add_server(peers("d")[0], soon()),
            lambda: follower.raft.remove_server("d", soon()),
            lambda: follower.raft.transfer_leadership(None, soon()),
        ):
            with pytest.raises(OperationError, match="No cluster leader") as caught:
                await ask()
            assert not caught.value.may_have_happened


async def test_leader_failover_loses_no_writes(
    autojump_clock: MockClock,
) -> None:
    async with cluster("abcde") as made:
        leader = await made.leader()
        for number in range(20):
            await leader.raft.propose(b"%d" % number, soon())
        gone = trio.current_time()
        await leader.stop()
        left = "abcde".replace(leader.name, "")
        second = await made.leader(left)
        assert trio.current_time() - gone < 5
        await second.raft.propose(b"more", soon())
        for name in left:
            assert await made.members[name].machine.until(21) == [
                *map(str, range(20)),
                "more",
            ]
        with pytest.raises(OperationError, match="No cluster leader"):
            await leader.raft.propose(b"late", soon())


async def test_partitioned_leader_rejects_writes_and_reports_indeterminate_outcomes(
    autojump_clock: MockClock,
) -> None:
    async with cluster("abc") as made:
        leader = await made.leader()
        await made.isolate(leader.name)
        with pytest.raises(NotWritten) as caught:
            await leader.raft.propose(b"lost", soon(3))
        assert caught.value.may_have_happened
        assert not leader.raft.leads
        with pytest.raises(OperationError, match="No cluster leader"):
            await leader.raft.propose(b"refused", soon(3))
        others = "abc".replace(leader.name, "")
        second = await made.leader(others)
        await second.raft.propose(b"kept", soon())
        made.cut.clear()
        assert await leader.machine.until(1) == ["kept"]
        assert "lost" not in second.machine.texts


async def test_command_rejected_by_state_machine_is_a_definite_failure(
    autojump_clock: MockClock,
) -> None:
    async with cluster("a") as made:
        leader = await made.leader()
        with pytest.raises(NotWritten, match="bad is not taken") as caught:
            await leader.raft.propose(b"bad", soon())
        assert not caught.value.may_have_happened
        await leader.raft.propose(b"good", soon())
        assert leader.machine.texts == ["good"]


async def test_membership_changes_and_leadership_transfer(autojump_clock: MockClock) -> None:
    """region-5"""
    async with cluster("abc") as made:
        leader = await made.leader()
        term = leader.raft.status.term
        fourth = await made.add("d")
        await leader.raft.propose(b"one", soon())
        await leader.raft.add_server(peers("d")[0], soon())
        assert await fourth.machine.until(1) == ["one"]
        await trio.sleep(10)
        assert (await made.leader("abcd"), leader.raft.status.term) == (leader, term)
        assert len(leader.raft.configuration) == 4
        await leader.raft.transfer_leadership(address_of("d"), soon())
        assert (await made.leader("abcd")) is fourth
        await fourth.raft.remove_server(address_of(leader.name), soon())
        assert len(fourth.raft.configuration) == 3
        other = RaftPeer("another", peers("d")[0].address)
        with pytest.raises(NotWritten, match="already the address"):
            await fourth.raft.add_server(other, soon())


async def test_lagging_server_is_sent_a_snapshot(autojump_clock: MockClock) -> None:
    async with cluster(
        "abc", snapshot_interval=1.0, snapshot_threshold=20, trailing_entries=5
    ) as made:
        leader = await made.leader()
        for number in range(60):
            await leader.raft.propose(b"%d" % number, soon())
        await trio.sleep(3)
        assert leader.raft.status.last_snapshot_index > 30
        late = await made.add("d")
        await leader.raft.add_server(peers("d")[0], soon())
        assert await late.machine.until(60) == list(map(str, range(60)))
        assert late.machine.restored == 1


async def test_listeners_are_notified_when_leader_is_ready(autojump_clock: MockClock) -> None:
    async with cluster("abc") as made:
        heard: list[Value] = []
        for member in made.members.values():
            member.raft.hub.listen(heard.append)
        leader = await made.leader()
        ready = [event for event in heard if isinstance(event, LeadershipReady)]
        assert ready == [LeadershipReady(leader.raft.node.term)]


async def test_unknown_servers_are_rejected_until_introduced(autojump_clock: MockClock) -> None:
    async with cluster("abc") as made:
        leader = await made.leader()
        term = leader.raft.node.term
        stranger = await made.add("z")
        await stranger.raft.bootstrap([*peers("abc"), *peers("z")], soon())
        await trio.sleep(10)
        assert leader.raft.node.term == term
        assert any("127.0.0.26:4647" in line for line in leader.log)
        leader.raft.core.give(Introduce(frozenset({"127.0.0.26:4647"}), frozenset()))
        await trio.sleep(1)
        assert leader.raft.leads


async def test_stopped_server_rejects_commands(autojump_clock: MockClock) -> None:
    async with cluster("a") as made:
        member = await made.leader()
        await member.stop()
        member.raft.core.give(Introduce(frozenset(), frozenset()))
        with pytest.raises(OperationError, match="No cluster leader"):
            await member.raft.read_index(soon())
        assert member.raft.status.role == "Shutdown"


async def test_pending_writes_are_indeterminate_when_server_stops(
    autojump_clock: MockClock,
) -> None:
    async with cluster("abc") as made:
        leader = await made.leader()
        await made.isolate(leader.name)
        caught: list[NotWritten] = []

        async def propose() -> None:
            try:
                await leader.raft.propose(b"x", soon())
            except NotWritten as error:
                caught.append(error)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(propose)
            await trio.sleep(0.01)
            await leader.stop()
        assert caught[0].may_have_happened


# --- paused processes -----------------------------------------------------------------------------


async def test_pending_input_is_read_before_timers_fire(autojump_clock: MockClock) -> None:
    """Simulate SIGSTOP and SIGCONT: the clock has jumped and heartbeats are buffered."""
    async with cluster("abc") as made:
        made.cut |= {frozenset("ab"), frozenset("ac"), frozenset("bc")}
        follower = made.members["a"]
        ours, theirs = socket.socketpair()
        theirs.setblocking(False)
        stream = trio.SocketStream(trio.socket.from_stdlib_socket(theirs))
        with ours:
            async with stream:
                made.nursery.start_soon(
                    follower.transport.serve, stream, Address("127.0.0.2", 50_000)
                )
                heartbeat = encode_request(AppendEntries(5, address_of("b")), 2)
                ours.sendall(heartbeat)
                await wait_all_tasks_blocked()
                assert str(follower.raft.leader) == address_of("b")
                begun = len(follower.log)
                # The process is paused until the next await. The buffered data is read in chunks.
                entry = LogEntry(2, 5, EntryKind.COMMAND, bytes(150_000))
                ours.sendall(encode_request(AppendEntries(5, address_of("b"), 1, 1, (entry,)), 2))
                autojump_clock.jump(20)
                await trio.sleep(0.9)
                assert str(follower.raft.leader) == address_of("b")
                assert not [line for line in follower.log[begun:] if "election" in line]
                await trio.sleep(3)
                assert follower.raft.leader is None


# --- disks ----------------------------------------------------------------------------------------


async def alone(path: Path, nursery: trio.Nursery, **config: Any) -> Member:
    made = Cluster(nursery)
    return await made.add("a", DiskStore(path), **{**FAST, **config})


async def test_restarted_server_recovers_its_state(tmp_path: Path) -> None:
    async with trio.open_nursery() as nursery:
        first = await alone(tmp_path, nursery, snapshot_interval=0.05, snapshot_threshold=10)
        await first.raft.bootstrap(peers("a"), soon())
        await first.cluster.leader()
        for number in range(25):
            await first.raft.propose(b"%d" % number, soon())
        with trio.fail_after(PATIENCE):
            while first.raft.status.last_snapshot_index < 15:  # noqa: ASYNC110
                await trio.sleep(0.01)
        await first.stop()
        second = await alone(tmp_path, nursery)
        assert second.machine.restored == 1
        await second.cluster.leader()
        assert second.machine.texts == list(map(str, range(25)))
        with pytest.raises(NotWritten, match="only works on new clusters"):
            await second.raft.bootstrap(peers("a"), soon())
        await second.stop()


async def test_concurrent_writes_share_fsyncs(tmp_path: Path) -> None:
    async with trio.open_nursery() as nursery:
        member = await alone(tmp_path, nursery)
        await member.raft.bootstrap(peers("a"), soon())
        await member.cluster.leader()
        store = member.store
        assert isinstance(store, DiskStore)
        before = store._database.head.sequence
        async with trio.open_nursery() as writers:
            for number in range(200):
                writers.start_soon(member.raft.propose, b"%d" % number, soon(20))
        assert len(member.machine.applied) == 200
        assert store._database.head.sequence - before < 50
        await member.stop()


async def test_disk_failure_stops_server_and_makes_writes_indeterminate(tmp_path: Path) -> None:
    async with trio.open_nursery() as nursery:
        member = await alone(tmp_path, nursery)
        await member.raft.bootstrap(peers("a"), soon())
        await member.cluster.leader()
        store = member.store
        assert isinstance(store, DiskStore)
        store._database._connected.execute("PRAGMA max_page_count = 1").fetchone()
        with pytest.raises(NotWritten) as caught:
            await member.raft.propose(bytes(100_000).replace(b"\0", b"x"), soon())
        assert caught.value.may_have_happened
        assert member.raft.status.role == "Shutdown"
        assert len(member.failures) == 1
        assert "storage failed, Raft has stopped" in member.log
        with pytest.raises(OperationError, match="No cluster leader"):
            await member.raft.propose(b"x", soon())
        await member.stop()


async def test_hung_disk_does_not_block_callers_past_their_deadline() -> None:
    async with trio.open_nursery() as nursery:
        store = SlowStore()
        store.let(10)
        made = Cluster(nursery)
        member = await made.add("a", store, **FAST)
        await member.raft.bootstrap(peers("a"), soon())
        await made.leader()
        while store._gate.acquire(blocking=False):
            pass
        with pytest.raises(NotWritten, match="timed out") as caught:
            await member.raft.propose(b"x", soon(0.05))
        assert caught.value.may_have_happened
        store.let(100)
        await member.stop()


def test_snapshot_is_rejected_if_state_machine_cannot_decode_it(tmp_path: Path) -> None:
    store = DiskStore(tmp_path)
    store.write([PersistTerm(1, None), PersistEntries((command(1),))])
    draft = store.draft()
    draft.write(b"abc")
    store.keep(draft, Snapshot(1, 1, SERVERS, 1, 3))
    store.close()
    store = DiskStore(tmp_path)
    with pytest.raises(UsageError, match="cannot be used: this is no snapshot"):
        LiveConsensus(RaftConfig(A, A), store, Machine(), lambda inbox: Recorder())
    store.close()


# --- on sockets -----------------------------------------------------------------------------------


@pytest.mark.live
async def test_three_servers_replicate_over_real_disks_and_sockets(tmp_path: Path) -> None:
    async with trio.open_nursery() as nursery:
        rafts: list[LiveConsensus] = []
        machines = [Machine() for _ in range(3)]
        addresses: list[Address] = []
        listeners = []
        for number in range(3):
            listener = socket.create_server((f"127.82.0.{number + 1}", 0))
            listeners.append(listener)
            addresses.append(Address(*listener.getsockname()[:2]))
        for number, address in enumerate(addresses):

            def transport_of(inbox: Inbox, host: str = address.host) -> RaftTransport:
                return RaftTransport(inbox, dial=partial(dial_tcp, source_host=host))

            raft = LiveConsensus(
                RaftConfig(str(address), str(address)),
                DiskStore(tmp_path / str(number)),
                machines[number],
                transport_of,
            )
            rafts.append(raft)

            async def listen(
                *,
                listener: socket.socket = listeners[number],
                raft: LiveConsensus = raft,
                task_status: Any = trio.TASK_STATUS_IGNORED,
            ) -> None:
                assert isinstance(raft.transport, RaftTransport)
                await serve_rpc(
                    listener,
                    FakeService(),
                    RpcLimits(),
                    raft=raft.transport.serve,
                    task_status=task_status,
                )

            await nursery.start(listen)
            await nursery.start(raft.serve)
        all_peers = [RaftPeer(str(address), address) for address in addresses]
        for raft in rafts:
            await raft.bootstrap(all_peers, soon())
        with trio.fail_after(PATIENCE):
            while not any(raft.is_ready for raft in rafts):  # noqa: ASYNC110
                await trio.sleep(0.01)
        leader = next(raft for raft in rafts if raft.is_ready)
        for number in range(20):
            await leader.propose(b"%d" % number, soon())
        for machine in machines:
            assert await machine.until(20) == list(map(str, range(20)))
        nursery.cancel_scope.cancel()
