"""The Raft transport: connection selection, request outcomes and rejected input."""

import socket
import struct
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import trio
from trio.testing import MockClock, memory_stream_pair, wait_all_tasks_blocked

from swimnomad.base.names import Address
from swimnomad.live.rpc.dialling import dial_tcp
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.listener import Acceptor, serve_rpc
from swimnomad.live.rpc.raft.answers import encode_reply
from swimnomad.live.rpc.raft.codec import WRONG_PROTOCOL, encode_request
from swimnomad.live.rpc.raft.entries import RaftWireLimits
from swimnomad.live.rpc.raft.transport import RaftTransport
from swimnomad.live.rpc.serving import RpcServer
from swimnomad.live.tls.contexts import AgentTls
from swimnomad.protocol.raft.inputs import Failure, ReplyReceived, RequestFailed, RequestReceived
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    PreVote,
    PreVoteReply,
    Refusal,
    RequestVoteReply,
    TimeoutNow,
    TimeoutNowReply,
)
from tests.live.rpc.raft_pair import (
    ENTRY,
    HEARTBEAT,
    HERE,
    QUESTION,
    VOTE,
    YES,
    A,
    B,
    Inbox,
    World,
    world,
)
from tests.live.rpc.rpc_support import PATIENCE, FakeService, RecordingLog
from tests.live.tls.pki import Pki

EXCHANGES = [
    (HEARTBEAT, YES),
    (QUESTION, YES),
    (ENTRY, AppendEntriesReply(3, 7, False, True)),
    (VOTE, RequestVoteReply(2, True)),
    (PreVote(2, A, 1, 1), PreVoteReply(1, True)),
    (TimeoutNow(), TimeoutNowReply()),
    (VOTE, Refusal("not now")),
]


@pytest.mark.parametrize(("request_", "reply"), EXCHANGES)
async def test_request_and_reply_are_delivered(request_: Any, reply: Any) -> None:
    async with world() as made:
        made.send(request_, 7)
        (received,) = await made.other_inbox.until(1)
        assert received == RequestReceived(received.ticket, request_, str(HERE))
        made.other.answer(received.ticket, reply)
        assert await made.inbox.until(1) == [ReplyReceived(7, reply)]
        assert made.first_bytes == [b"\x02"]
        assert made.other.ticket_count == 0
        assert made.other.unanswered_bytes == 0


async def test_entries_heartbeats_and_votes_use_separate_connections() -> None:
    async with world() as made:
        for number, request in enumerate((QUESTION, HEARTBEAT, VOTE, ENTRY, HEARTBEAT, VOTE)):
            made.send(request, number)
        received = [item.request for item in await made.other_inbox.until(6)]
        assert sorted(map(str, received)) == sorted(
            map(str, (QUESTION, HEARTBEAT, VOTE, ENTRY, HEARTBEAT, VOTE))
        )
        assert received.index(QUESTION) < received.index(ENTRY)
        assert made.transport.connection_count == 4


async def test_requests_are_pipelined_and_replies_stay_in_order() -> None:
    async with world() as made:
        for number in range(5):
            made.send(AppendEntries(2, A, number, 1, ()), number)
        received = await made.other_inbox.until(5)
        assert [item.request.previous_index for item in received] == [0, 1, 2, 3, 4]
        for item in reversed(received):  # reply out of order
            index = item.request.previous_index
            made.other.answer(item.ticket, AppendEntriesReply(2, index, True))
        replies = await made.inbox.until(5)
        assert replies == [
            ReplyReceived(number, AppendEntriesReply(2, number, True)) for number in range(5)
        ]
        assert len(made.connections) == 1


async def test_up_to_three_idle_connections_are_reused() -> None:
    async with world() as made:
        for number in range(5):
            made.send(VOTE, number)
        for item in await made.other_inbox.until(5):
            made.other.answer(item.ticket, RequestVoteReply(2, True))
        await made.inbox.until(5)
        await wait_all_tasks_blocked()
        assert made.transport.connection_count == 3
        made.send(VOTE, 9)
        await made.other_inbox.until(6)
        assert len(made.connections) == 5


async def test_non_listening_server_is_unreachable() -> None:
    async with world() as made:
        made.is_refusing = True
        made.send(VOTE, 1)
        made.send(HEARTBEAT, 2)
        failures = sorted(await made.inbox.until(2), key=lambda item: item.number)
        reason = f"dial tcp {B}: connect: connection refused"
        assert failures == [
            RequestFailed(1, Failure.UNREACHABLE, reason),
            RequestFailed(2, Failure.UNREACHABLE, reason),
        ]
        made.is_refusing = False
        made.send(HEARTBEAT, 3)
        await made.other_inbox.until(1)


@pytest.mark.parametrize("to", ["nowhere", "127.0.0.1:x", "127.0.0.1:0", ":4647", "[::1]:99999"])
async def test_invalid_address_is_unreachable(to: str) -> None:
    async with world() as made:
        made.send(VOTE, 1, to)
        (failed,) = await made.inbox.until(1)
        assert failed.failure is Failure.UNREACHABLE
        assert to in failed.reason


async def test_stopped_transport_reports_unreachable() -> None:
    """Raft can send once more during shutdown, after the transport has been cancelled."""
    inbox = Inbox()
    transport = RaftTransport(inbox)
    transport.send(B, VOTE, 1)
    async with trio.open_nursery() as nursery:
        await nursery.start(transport.run)
        nursery.cancel_scope.cancel()
    transport.send(B, VOTE, 2)
    assert [item.failure for item in inbox.items] == [Failure.UNREACHABLE] * 2


async def test_request_on_broken_connection_is_indeterminate() -> None:
    async with world() as made:

        async def hang_up(stream: trio.abc.Stream) -> None:
            await stream.receive_some()

        made.behaviour = hang_up
        made.send(QUESTION, 1)
        (failed,) = await made.inbox.until(1)
        assert (failed.number, failed.failure) == (1, Failure.LOST)
        assert failed.reason == f"connection to {B}: EOF"


@pytest.mark.live
async def test_reset_by_a_peer_without_tls_is_not_called_a_tls_failure() -> None:
    async def stop(stream):
        await stream.receive_some(1)
        # Like a killed process with unread data, this sends a reset.
        stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    inbox = Inbox()
    transport = RaftTransport(inbox)
    async with trio.open_nursery() as nursery:
        (listener,) = await nursery.start(partial(trio.serve_tcp, stop, 0, host="127.0.0.1"))
        to = Address(*listener.socket.getsockname())
        await nursery.start(transport.run)
        transport.send(str(to), QUESTION, 1)
        (failed,) = await inbox.until(1)
        nursery.cancel_scope.cancel()
    assert failed.reason == f"connection to {to}: the peer closed the connection"


async def test_pre_vote_is_marked_unsupported_after_two_disconnects() -> None:
    async with world() as made:

        async def as_nomad_1_0_4(stream: trio.abc.Stream) -> None:
            while data := bytes(await stream.receive_some()):
                if data[0] == 4:
                    return
                await stream.send_all(encode_reply(RequestVoteReply(2, True), 2))

        made.behaviour = as_nomad_1_0_4
        made.send(VOTE, 1)
        await made.inbox.until(1)
        made.send(PreVote(2, A, 1, 1), 2)
        assert (await made.inbox.until(2))[1] == RequestFailed(
            2, Failure.UNSUPPORTED, f"connection to {B}: EOF"
        )
        # An idle connection may close for other reasons, so the request must also fail on two new
        # connections.
        assert len(made.connections) == 3


async def test_shutdown_during_pre_vote_does_not_mark_it_unsupported() -> None:
    async with world() as made:

        async def die(stream: trio.abc.Stream) -> None:
            await stream.receive_some()
            made.is_refusing = True

        made.behaviour = die
        made.send(PreVote(2, A, 1, 1), 2)
        (failed,) = await made.inbox.until(1)
        assert failed.failure is Failure.UNREACHABLE


async def test_reply_timeout_closes_the_connection(
    autojump_clock: MockClock,
) -> None:
    async with world() as made:
        start = trio.current_time()
        made.send(QUESTION, 1)
        await trio.sleep(4)
        made.send(QUESTION, 2)
        failures = await made.inbox.until(2)
        assert {item.failure for item in failures} == {Failure.LOST}
        assert trio.current_time() - start == pytest.approx(10.0)
        assert "i/o timeout" in failures[0].reason


async def test_idle_connection_times_out(autojump_clock: MockClock) -> None:
    async with world() as made:
        made.send(HEARTBEAT, 1)
        (item,) = await made.other_inbox.until(1)
        made.other.answer(item.ticket, YES)
        await made.inbox.until(1)
        await trio.sleep(119)
        assert made.transport.connection_count == 1
        await trio.sleep(2)
        assert made.transport.connection_count == 0
        assert len(made.inbox.items) == 1


async def test_oldest_request_is_dropped_when_queue_is_full() -> None:
    async with world(waiting_max=2) as made:
        for number in range(4):
            made.send(HEARTBEAT, number)
        assert [(item.number, item.failure) for item in made.inbox.items] == [
            (0, Failure.UNREACHABLE),
            (1, Failure.UNREACHABLE),
        ]
        await made.other_inbox.until(2)


async def test_malformed_reply_closes_the_connection() -> None:
    async with world() as made:

        async def babble(stream: trio.abc.Stream) -> None:
            await stream.receive_some()
            await stream.send_all(b"\xa0\x01")
            await trio.sleep_forever()

        made.behaviour = babble
        made.send(VOTE, 1)
        (failed,) = await made.inbox.until(1)
        assert failed.failure is Failure.LOST
        assert "invalid response: expected a record" in failed.reason


# --- receiving side -------------------------------------------------------------------------------


class RawPeer:
    """Sends raw bytes to a transport."""

    def __init__(self, made: World, stream: trio.abc.Stream) -> None:
        self.made = made
        self.stream = stream

    async def until_closed(self) -> bytes:
        found = bytearray()
        with trio.fail_after(PATIENCE):
            while data := await self.stream.receive_some():
                found += data
        return bytes(found)


async def guest_of(made: World) -> RawPeer:
    ours, theirs = memory_stream_pair()

    async def serve() -> None:
        await made.other.serve(theirs, HERE)
        await trio.aclose_forcefully(theirs)

    made.nursery.start_soon(serve)
    return RawPeer(made, ours)


@pytest.mark.parametrize("junk", [b"\x07\x80", b"\x00\xc1\xc1", b"GET / HTTP/1.1\r\n\r\n"])
async def test_malformed_request_closes_connection_and_is_logged(junk: bytes) -> None:
    async with world() as made:
        guest = await guest_of(made)
        await guest.stream.send_all(junk)
        assert await guest.until_closed() == b""
        assert made.log.messages == ["failed to decode incoming command"]
        assert made.log.lines[0].pairs["remote_addr"] == HERE
        assert made.other_inbox.items == []
        assert made.other.unanswered_bytes == 0


async def test_unsupported_version_is_rejected_before_reaching_node() -> None:
    async with world() as made:
        guest = await guest_of(made)
        await guest.stream.send_all(encode_request(VOTE, 9) + encode_request(VOTE, 3))
        (item,) = await made.other_inbox.until(1)
        made.other.answer(item.ticket, RequestVoteReply(2, True))
        expected = encode_reply(Refusal(WRONG_PROTOCOL), 2) + encode_reply(
            RequestVoteReply(2, True), 2
        )
        found = b""
        while len(found) < len(expected):
            found += bytes(await guest.stream.receive_some())
        assert found == expected


async def test_backpressure_is_applied_to_pipelining_peer() -> None:
    async with world(in_flight_max=4) as made:
        guest = await guest_of(made)
        made.nursery.start_soon(guest.stream.send_all, encode_request(HEARTBEAT, 2) * 20)
        await wait_all_tasks_blocked()
        assert len(made.other_inbox.items) == 4
        made.other.answer(made.other_inbox.items[0].ticket, YES)
        await wait_all_tasks_blocked()
        assert len(made.other_inbox.items) == 5


async def test_peer_exceeding_buffer_limit_is_disconnected() -> None:
    async with world(unanswered_bytes_max=5000) as made:
        guest = await guest_of(made)
        await guest.stream.send_all(encode_request(ENTRY, 2) * 6)
        await guest.until_closed()
        assert "too many bytes" in str(made.log.lines[0].pairs["error"])
        assert made.other.unanswered_bytes == 0
        assert made.other.ticket_count == 0
        for item in made.other_inbox.requests():
            made.other.answer(item.ticket, YES)  # no-op: the connection is closed


async def test_peer_stalling_mid_request_is_disconnected(autojump_clock: MockClock) -> None:
    async with world(stall_timeout=15.0) as made:
        guest = await guest_of(made)
        await guest.stream.send_all(encode_request(VOTE, 2)[:-1])
        start = trio.current_time()
        await guest.until_closed()
        assert trio.current_time() - start == pytest.approx(15.0)


async def test_oversized_message_closes_the_connection() -> None:
    async with world(wire=RaftWireLimits(message_bytes_max=500)) as made:
        guest = await guest_of(made)
        await guest.stream.send_all(encode_request(ENTRY, 2))
        await guest.until_closed()
        assert "exceeds 500 bytes" in str(made.log.lines[0].pairs["error"])


# --- TLS ------------------------------------------------------------------------------------------


class TlsWorld:
    """A transport that dials an acceptor with TLS."""

    def __init__(self, server: AgentTls, client: AgentTls | None) -> None:
        self.inbox, self.other_inbox = Inbox(), Inbox()
        self.log = RecordingLog()
        self.other = RaftTransport(self.other_inbox)
        self.acceptor = Acceptor(
            RpcServer(FakeService(), log=self.log), server.rpc_server, self.other.serve
        )
        self.transport = RaftTransport(
            self.inbox, tls=client.rpc_client if client else None, dial=self._dial
        )
        self.nursery: trio.Nursery

    async def _dial(self, to: Address) -> trio.abc.Stream:
        ours, theirs = memory_stream_pair()
        self.acceptor.enter(HERE)
        self.nursery.start_soon(self.acceptor.serve, theirs, HERE, Address("127.0.0.2", 4647))
        await trio.lowlevel.checkpoint()
        return ours


async def test_raft_works_over_tls(tmp_path: Path) -> None:
    pki = Pki(tmp_path)
    tls = AgentTls(pki.config(pki.issue(), verify_server_hostname=True))
    made = TlsWorld(tls, tls)
    async with trio.open_nursery() as made.nursery:
        await made.nursery.start(made.transport.run)
        made.transport.send(B, ENTRY, 1)
        (item,) = await made.other_inbox.until(1)
        made.other.answer(item.ticket, YES)
        assert await made.inbox.until(1) == [ReplyReceived(1, YES)]
        made.nursery.cancel_scope.cancel()


async def test_raft_requires_client_certificate(tmp_path: Path) -> None:
    pki = Pki(tmp_path)
    tls = AgentTls(pki.config(pki.issue(), verify_server_hostname=True))
    made = TlsWorld(tls, None)
    async with trio.open_nursery() as made.nursery:
        await made.nursery.start(made.transport.run)
        made.transport.send(B, VOTE, 1)
        (failed,) = await made.inbox.until(1)
        assert failed.failure is Failure.LOST
        assert "non-TLS connection attempted with RequireTLS set" in made.log.messages
        made.nursery.cancel_scope.cancel()


# --- on real sockets ------------------------------------------------------------------------------


@pytest.mark.live
async def test_raft_shares_the_rpc_port() -> None:
    inbox, other_inbox = Inbox(), Inbox()
    transport = RaftTransport(inbox, dial=partial(dial_tcp, source_host="127.81.0.1"))
    other = RaftTransport(other_inbox)
    async with trio.open_nursery() as nursery:
        await nursery.start(transport.run)

        async def listen(
            *, task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED
        ) -> None:
            await serve_rpc(
                Address("127.81.0.2", 0),
                FakeService(),
                RpcLimits(),
                raft=other.serve,
                task_status=task_status,
            )

        address = await nursery.start(listen)
        transport.send(str(address), ENTRY, 1)
        (item,) = await other_inbox.until(1)
        assert item.source.startswith("127.81.0.1:")
        other.answer(item.ticket, YES)
        assert await inbox.until(1) == [ReplyReceived(1, YES)]
        nursery.cancel_scope.cancel()
