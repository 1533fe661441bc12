"""RPC over TLS, on in-memory connections."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio
from trio.testing import MockClock, lockstep_stream_pair, memory_stream_pair

from swimnomad.base.names import Address
from swimnomad.live.rpc.dialling import DialFailed, Dialler
from swimnomad.live.rpc.failures import RpcFailed
from swimnomad.live.rpc.listener import Acceptor
from swimnomad.live.rpc.pool import Pool
from swimnomad.live.rpc.serving import RpcServer
from swimnomad.live.tls.authority import CertificateRole
from swimnomad.live.tls.contexts import AgentTls
from tests.live.rpc.rpc_support import (
    LOCAL,
    REMOTE,
    FakeService,
    RawClient,
    RecordingLog,
    acceptor_harness,
    request_bytes,
    response_bytes,
)
from tests.live.tls.pki import EXPIRED, Pki

TO = Address("127.0.0.2", 4647)
STRICT = {"verify_server_hostname": True}


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    return Pki(tmp_path)


class TlsWorld:
    """A server with TLS and a pool that dials it."""

    def __init__(self, server: AgentTls, client: AgentTls | None) -> None:
        self.service = FakeService()
        self.log = RecordingLog()
        self.acceptor = Acceptor(RpcServer(self.service, log=self.log), server.rpc_server)
        self.pool = Pool(tls=client.rpc_client if client else None, dial=self._dial)
        self.nursery: trio.Nursery

    async def _dial(self, to: Address) -> trio.abc.Stream:
        ours, theirs = memory_stream_pair()
        self.acceptor.enter(REMOTE)
        self.nursery.start_soon(self.acceptor.serve, theirs, REMOTE, LOCAL)
        return ours

    async def call(self, region: str = "global") -> bytes:
        return await self.pool.call(TO, region, "Status.Ping", b"\x80")

    async def failure(self, region: str = "global") -> RpcFailed:
        with pytest.raises(RpcFailed) as caught:
            await self.call(region)
        return caught.value

    @property
    def warning(self) -> str:
        """Return the server's log line for a failed handshake."""
        (line,) = self.log.lines
        assert line.level == "warn"
        assert line.message == "failed TLS handshake"
        assert line.pairs["remote_addr"] == REMOTE
        return str(line.pairs["error"])


@asynccontextmanager
async def tls_world(server: AgentTls, client: AgentTls | None) -> AsyncIterator[TlsWorld]:
    world = TlsWorld(server, client)
    async with trio.open_nursery() as world.nursery:
        await world.nursery.start(world.pool.run)
        yield world
        world.nursery.cancel_scope.cancel()
    assert world.acceptor.open_count == 0
    assert world.acceptor.handshakes == 0


async def test_calls_and_streams_over_mutual_tls(pki: Pki) -> None:
    tls = AgentTls(pki.config(pki.issue(), **STRICT))
    async with tls_world(tls, tls) as world:
        async with trio.open_nursery() as nursery:
            for _ in range(10):
                nursery.start_soon(world.call)
        large = b"\xdb\x00\x0f\x42\x40" + bytes(1_000_000)
        assert await world.pool.call(TO, "global", "Status.Echo", large) == large
        async with world.pool.stream(TO, "global", "Agent.Monitor", b"\x80") as stream:
            assert [payload async for payload in stream] == [b"{}", None, b"\x80"]
        peer = world.service.calls[0][2]
        assert "server.global.nomad" in peer.certificate_names
        assert world.log.lines == []
        assert world.pool.session_count == 1


async def test_regions_sharing_an_address_get_separate_sessions(pki: Pki) -> None:
    tls = AgentTls(pki.config(pki.issue(), **STRICT))
    async with tls_world(tls, tls) as world:
        await world.call()
        failure = await world.failure("eu")
        assert failure.text == (
            "rpc error: failed to get conn: tls handshake with 127.0.0.2:4647: "
            "the peer's certificate is not valid for the name server.eu.nomad"
        )
        assert not failure.may_have_happened


async def test_call_fails_if_region_is_invalid_tls_server_name(pki: Pki) -> None:
    tls = AgentTls(pki.config(pki.issue(), **STRICT))
    async with tls_world(tls, tls) as world:
        failure = await world.failure("x" * 70)
        assert "is not valid in a certificate" in failure.text
        assert not failure.may_have_happened


async def test_unknown_ca_is_rejected_at_both_ends(pki: Pki, tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    foreign = Pki(tmp_path / "other", "foreign")
    ours, theirs = AgentTls(pki.config(pki.issue())), AgentTls(foreign.config(foreign.issue()))
    async with tls_world(ours, theirs) as world:
        failure = await world.failure()
        assert "signed by an unknown authority" in failure.text
        assert not failure.may_have_happened
        await trio.testing.wait_all_tasks_blocked()
        assert world.warning == (
            "the peer does not trust the authority that signed our certificate"
        )


async def test_caller_gets_reason_for_certificate_rejection(pki: Pki) -> None:
    # The client accepts the server and sends its request before it reads the rejection.
    server = AgentTls(pki.config(pki.issue()))
    client = AgentTls(pki.config(pki.issue(validity=EXPIRED, name="old")))
    async with tls_world(server, client) as world:
        failure = await world.failure()
        assert "certificate has expired" in failure.text
        assert failure.text.startswith("rpc error: failed to get conn: ")
        assert not failure.may_have_happened
        await trio.testing.wait_all_tasks_blocked()
        assert world.warning == "the peer's certificate has expired"
    assert world.service.calls == []


async def test_certificate_with_wrong_role_is_rejected(pki: Pki) -> None:
    """rpc-12"""
    server = AgentTls(pki.config(pki.issue(), **STRICT))
    client = AgentTls(pki.config(pki.issue(CertificateRole.CLIENT, "eu"), **STRICT))
    async with tls_world(server, client) as world:
        await world.failure()
        assert world.warning == "invalid role or region for certificate"
    assert world.service.calls == []


async def test_plaintext_connections_are_rejected_unless_upgrading(pki: Pki) -> None:
    """rpc-10"""
    strict = AgentTls(pki.config(pki.issue()))
    async with tls_world(strict, None) as world:
        assert (await world.failure()).text == "rpc error: EOF"
        text = "non-TLS connection attempted with RequireTLS set"
        assert [(line.level, line.message) for line in world.log.lines] == [("warn", text)]
        assert world.log.lines[0].pairs["remote_addr"] == REMOTE
    lenient = AgentTls(pki.config(pki.issue(), rpc_upgrade_mode=True))
    async with tls_world(lenient, None) as world:
        assert await world.call() == b"\x80"
    async with tls_world(lenient, lenient) as world:
        assert await world.call() == b"\x80"


@pytest.mark.parametrize("first", [b"\x01", b"\x06", b"\x05", b"\x02"])
async def test_tls_server_handles_plaintext_type_bytes(first: bytes, pki: Pki) -> None:
    tls, log = AgentTls(pki.config(pki.issue())), RecordingLog()
    async with acceptor_harness(
        Acceptor(RpcServer(FakeService(), log=log), tls.rpc_server)
    ) as gate:
        raw_client = gate.visit()
        await raw_client.send(first)
        assert await raw_client.rest() == b""
    assert log.messages == ["non-TLS connection attempted with RequireTLS set"]


async def test_type_bytes_inside_tls_are_validated(pki: Pki) -> None:
    """rpc-11"""
    tls, log = AgentTls(pki.config(pki.issue())), RecordingLog()
    dialling = tls.rpc_client.context_for("global")
    assert dialling is not None
    async with acceptor_harness(
        Acceptor(RpcServer(FakeService(), log=log), tls.rpc_server)
    ) as gate:
        for inner, expected in (
            (b"\x01" + request_bytes("Status.Ping"), response_bytes("Status.Ping")),
            (b"\x05\x81\xa6Method\xa4Nope", b'\x81\xa5Error\xbaUnknown rpc method: "Nope"'),
            (b"\x04", b""),
        ):
            raw_client = gate.visit()
            await raw_client.send(b"\x04")
            inside = trio.SSLStream(raw_client.stream, dialling.context, https_compatible=True)
            await inside.send_all(inner)
            received = b""
            while len(received) < len(expected):
                received += await inside.receive_some()
            assert received == expected
            if inner[0] != 1:
                assert await RawClient(inside, gate.acceptor).rest() == b""
    assert log.messages == [
        "streaming RPC error",
        "TLS connection attempting to establish inner TLS connection",
    ]


async def test_stalled_tls_handshake_times_out(pki: Pki, autojump_clock: MockClock) -> None:
    tls, log = AgentTls(pki.config(pki.issue())), RecordingLog()
    async with acceptor_harness(
        Acceptor(RpcServer(FakeService(), log=log), tls.rpc_server)
    ) as gate:
        begin = trio.current_time()
        raw_client = gate.visit()
        await raw_client.send(b"\x04")
        assert await raw_client.rest() == b""
        assert trio.current_time() - begin == pytest.approx(5)
        assert gate.acceptor.handshakes == 0
    assert log.lines[0].pairs["error"] == "i/o timeout"


async def test_non_tls_data_is_reported(pki: Pki) -> None:
    tls, log = AgentTls(pki.config(pki.issue())), RecordingLog()
    async with acceptor_harness(
        Acceptor(RpcServer(FakeService(), log=log), tls.rpc_server)
    ) as gate:
        raw_client = gate.visit()
        await raw_client.send(b"\x04GET / HTTP/1.1\r\n\r\n")
        await raw_client.rest()
    assert "HTTP" in str(log.lines[0].pairs["error"])


async def test_call_fails_when_server_stalls_in_handshake(
    pki: Pki, autojump_clock: MockClock
) -> None:
    tls = AgentTls(pki.config(pki.issue()))
    ours, _theirs = memory_stream_pair()

    async def dial(to: Address) -> trio.abc.Stream:
        return ours

    pool = Pool(tls=tls.rpc_client, dial=dial)
    async with trio.open_nursery() as nursery:
        await nursery.start(pool.run)
        with pytest.raises(RpcFailed) as caught:
            await pool.call(TO, "global", "Status.Ping", b"\x80")
        assert caught.value.text == (
            "rpc error: failed to get conn: tls handshake with 127.0.0.2:4647: i/o timeout"
        )
        nursery.cancel_scope.cancel()


async def test_stalled_connection_without_tls_is_not_called_a_handshake(pki, autojump_clock):
    ours, _theirs = lockstep_stream_pair()

    async def dial(to):
        return ours

    dialler = Dialler(AgentTls(pki.config(pki.issue(), rpc=False)).rpc_client, 10, dial)
    with pytest.raises(DialFailed, match=f"^connection to {TO}: i/o timeout"):
        await dialler.open(TO, "global", 1)


async def test_disabled_tls_behaves_as_plaintext(pki: Pki) -> None:
    tls = AgentTls(pki.config(pki.issue(), rpc=False))
    async with tls_world(tls, tls) as world:
        assert await world.call() == b"\x80"
