"""An agent with ACLs and no mutual TLS refuses the machine's other users (loopback sockets).

Most tests change which user the guard takes for its own, so that they need no privileges.
"""

import os
import socket
from contextlib import contextmanager, nullcontext
from functools import partial
from types import SimpleNamespace

import pytest
import trio
from msgspec.structs import replace

from swimnomad.base.names import address_of
from swimnomad.errors import OperationError
from swimnomad.live.runtime import peer_guard
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.nomad.api.status import StatusPeers
from swimnomad.nomad.config.blocks import AclConfig, GossipConfig, ServerConfig
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Ping
from tests.live.live_support import until
from tests.live.rpc_clusters import known_servers, logged_agent, pool_of, server_config
from tests.live.tls.pki import Pki

pytestmark = pytest.mark.live

ACLS = AclConfig(enabled=True)
LEADER = ServerConfig(enabled=True, bootstrap_expect=1)
OTHER_USER = f"the peer's socket belongs to user {os.geteuid()};"
UNKNOWN = "the peer's socket belongs to an unknown user, or is closed;"


@pytest.fixture
def foreign(monkeypatch):
    """Make every socket of this process look like another user's."""
    monkeypatch.setattr(peer_guard, "os", SimpleNamespace(geteuid=lambda: os.geteuid() + 1))


@pytest.fixture(params=["127.0.0.1", "::1"])
def listener(request):
    family = socket.AF_INET6 if ":" in request.param else socket.AF_INET
    try:
        sock = socket.create_server((request.param, 0), family=family)
    except OSError:
        pytest.skip(f"this machine has no address {request.param}")
    with sock:
        yield sock


@contextmanager
def connected(listener):
    """Yield the two ends of a connection, and the address of the first."""
    with socket.create_connection(listener.getsockname()[:2]) as near:
        far, address = listener.accept()
        with far:
            yield near, far, address_of(address)


async def test_own_user_is_admitted_in_both_directions(listener):
    guard = PeerGuard(lambda: True, pytest.fail)
    with connected(listener) as (near, far, address):
        assert guard.admits(far, address)
        await guard.check_server(near)


async def test_other_user_is_refused_in_both_directions_and_logged_once(listener, foreign):
    warnings = []
    guard = PeerGuard(lambda: True, warnings.append, trusts_other_hosts=True)
    with connected(listener) as (near, far, address):
        assert not guard.admits(far, address)
        assert not guard.admits(far, address)
        with pytest.raises(PermissionError, match=OTHER_USER):
            await guard.check_server(near)
    (warning,) = warnings
    assert warning.startswith(f"refused {address}: {OTHER_USER}")


async def test_peer_that_has_sent_and_closed_has_no_owner(listener):
    """Linux reports root for such a socket, which must not pass when the agent is root."""
    warnings = []
    with connected(listener) as (near, far, address):
        near.sendall(b"\x02")
        near.close()
        assert not PeerGuard(lambda: True, warnings.append).admits(far, address)
    assert UNKNOWN in warnings[0]


async def test_listener_at_the_address_of_a_peer_does_not_vouch_for_it(listener):
    with socket.create_server((listener.getsockname()[0], 0), family=listener.family) as other:
        guard = PeerGuard(lambda: True, lambda _: None)
        assert not guard.admits(other, address_of(listener.getsockname()))


async def test_server_is_trusted_only_after_it_has_accepted(listener, autojump_clock):
    guard = PeerGuard(lambda: True, pytest.fail)
    with socket.create_connection(listener.getsockname()[:2]) as near:
        with pytest.raises(trio.TooSlowError), trio.fail_after(5):
            await guard.check_server(near)
        with listener.accept()[0], trio.fail_after(5):
            await guard.check_server(near)


async def test_only_a_client_trusts_a_server_on_another_machine():
    sock = SimpleNamespace(
        getsockname=lambda: ("192.0.2.1", 40000), getpeername=lambda: ("192.0.2.2", 4647)
    )
    await PeerGuard(lambda: True, pytest.fail, trusts_other_hosts=True).check_server(sock)
    with pytest.raises(PermissionError, match=UNKNOWN):
        await PeerGuard(lambda: True, pytest.fail).check_server(sock)


async def test_no_peer_is_trusted_on_another_system(listener, monkeypatch):
    monkeypatch.setattr(peer_guard, "IS_LINUX", False)
    with connected(listener) as (near, _, _), pytest.raises(PermissionError, match=UNKNOWN):
        await PeerGuard(lambda: True, pytest.fail).check_server(near)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a socket to another user")
async def test_kernel_reports_the_owner_of_the_other_end(listener):
    warnings = []
    guard = PeerGuard(lambda: True, warnings.append)
    with connected(listener) as (near, far, address):
        os.fchown(near.fileno(), 12345, -1)
        assert not guard.admits(far, address)
        await guard.check_server(near)
    with socket.socket(listener.family, socket.SOCK_DGRAM) as own:
        own.bind((address.host, 0))
        with socket.socket(listener.family, socket.SOCK_DGRAM) as sender:
            sender.sendto(b"packet", own.getsockname())
            source = address_of(own.recvfrom(10)[1])
            assert guard.admits(own, source)
            os.fchown(sender.fileno(), 12346, -1)
            assert not guard.admits(own, source)
    assert "belongs to user 12345;" in warnings[0]
    assert "belongs to user 12346;" in warnings[1]


async def test_servers_of_one_user_form_a_region():
    configs = [server_config("a", server=LEADER, acl=ACLS), server_config("b", acl=ACLS)]
    with trio.fail_after(60):
        async with pool_of(configs) as (_, follower):
            await until(lambda: len(follower.agent.raft.consensus.configuration) == 2)


async def test_other_user_can_neither_join_nor_be_joined(foreign):
    async with (
        logged_agent(server_config("ours", server=LEADER, acl=ACLS)) as ours,
        logged_agent(server_config("theirs")) as theirs,
    ):
        assert (await theirs.agent.facade.join([str(ours.agent.endpoint.address)])).joined == 0
        assert OTHER_USER in " ".join(ours.texts("agent"))
        report = await ours.agent.facade.join([str(theirs.agent.endpoint.address)])
        assert OTHER_USER in report.error
        assert (known_servers(ours), known_servers(theirs)) == (1, 1)


@pytest.mark.parametrize(
    ("acl", "is_served"),
    [(ACLS, False), (AclConfig(enabled=True, enforced=False), True), (AclConfig(), True)],
)
async def test_rpc_port_serves_other_users_only_without_enforced_acls(foreign, acl, is_served):
    async with (
        logged_agent(server_config("ours", acl=acl)) as ours,
        logged_agent(server_config("theirs")) as theirs,
    ):
        with nullcontext() if is_served else pytest.raises(OperationError):
            await ask_peers(theirs, ours.agent.config.bind("rpc"))
        assert (OTHER_USER in " ".join(ours.texts("agent"))) is not is_served


async def test_other_user_needs_mutual_tls_which_a_reload_can_enable(foreign, tmp_path):
    pki = Pki(tmp_path)
    tls = pki.config(pki.issue()).tls
    upgrading = replace(tls, rpc_upgrade_mode=True)
    async with (
        logged_agent(server_config("ours", acl=ACLS, tls=upgrading)) as ours,
        logged_agent(server_config("theirs", acl=ACLS, tls=tls)) as theirs,
    ):
        address = str(ours.agent.endpoint.address)
        assert (await theirs.agent.facade.join([address])).joined == 0
        ours.agent.reload(replace(ours.agent.config, tls=tls))
        assert (await theirs.agent.facade.join([address])).joined == 1
        assert not await ask_peers(theirs, ours.agent.config.bind("rpc"))


async def ask_peers(caller, address):
    return await caller.agent.services.remote.ask(address, "global", StatusPeers(stale=True))


@pytest.mark.parametrize("allow_faults", [False, True])
async def test_raft_and_rpc_send_nothing_to_another_user_at_a_known_address(request, allow_faults):
    """The other user has taken the port of a server that stopped."""
    gossip = GossipConfig(profile="local", allow_faults=allow_faults)
    async with logged_agent(server_config("a", server=LEADER, acl=ACLS, gossip=gossip)) as ours:
        with trio.fail_after(60):
            async with logged_agent(server_config("b", acl=ACLS)) as stopped:
                await stopped.agent.facade.join([str(ours.agent.endpoint.address)])
                await until(lambda: len(stopped.agent.raft.consensus.configuration) == 2)
            address, received = stopped.agent.config.bind("rpc"), []
            request.getfixturevalue("foreign")

            async def record(stream):
                received.append(await stream.receive_some())

            async with trio.open_nursery() as nursery:
                await nursery.start(
                    partial(trio.serve_tcp, record, address.port, host=address.host)
                )
                await until(lambda: OTHER_USER in " ".join(ours.texts("nomad.raft")))
                with pytest.raises(OperationError, match=OTHER_USER):
                    await ask_peers(ours, address)
                await until(lambda: len(received) >= 2)
                nursery.cancel_scope.cancel()
    assert set(received) == {b""}


async def test_udp_packet_of_another_user_is_dropped(request):
    async with logged_agent(server_config("ours", acl=ACLS)) as ours:
        endpoint = ours.agent.endpoint
        with trio.socket.socket(type=socket.SOCK_DGRAM) as sock, trio.fail_after(60):
            await sock.sendto(encode(Ping(1, "")), endpoint.address)
            assert await sock.recv(100)
            request.getfixturevalue("foreign")
            await sock.sendto(encode(Ping(2, "")), endpoint.address)
            await until(lambda: OTHER_USER in " ".join(ours.texts("agent")))
        assert endpoint.counters.datagrams_out == 1
