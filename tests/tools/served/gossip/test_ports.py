"""The gossip ports of simulated nodes, from a minimal outside peer."""

import random
import socket
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest

from swimnomad import Cluster, probe
from swimnomad.errors import ConfigError, OperationError, UsageError
from swimnomad.protocol.wire.codec import decode_untrusted, encode
from swimnomad.protocol.wire.messages import Ack, ErrorReply, Ping, PushPull
from swimnomad.scenario.backends.shared.junk import junk
from swimnomad.tools.served.gossip.admission import MEMBERS_MAX
from swimnomad.tools.served.gossip.connections import BYTES_MAX, CONNECTIONS_MAX
from tests.tools.served.gossip.wire import push_pull, read_message, record, stream_codec

pytestmark = [pytest.mark.live, pytest.mark.real_clock]
SERVER = {"role": "nomad", "region": "global", "vsn": "1", "port": "4647"}


@pytest.fixture
def net(request):
    """The first three bytes of loopback addresses that no other test uses."""
    number = zlib.crc32(request.node.name.encode())
    return f"127.{150 + number % 50}.{number >> 24}"


@pytest.fixture
def cluster(net):
    with Cluster(4, product="serf", listen=f"{net}.1") as cluster:
        yield cluster


@pytest.fixture
def first(net):
    return f"{net}.1", 4648


def is_acked(address, timeout=30):
    with socket.socket(type=socket.SOCK_DGRAM) as peer, suppress(TimeoutError):
        peer.settimeout(timeout)
        peer.sendto(encode(Ping(7, "")), address)
        return isinstance(decode_untrusted(peer.recv(2000)), Ack)
    return False


def test_junk_and_stalled_connections_stop_no_node(cluster, first):
    rng = random.Random(1)
    with ExitStack() as stack:
        sender = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        stalled = []
        for number in range(3 * CONNECTIONS_MAX):
            sender.sendto(junk(rng, rng.choice((1, 50, 1400, 60_000))), first)
            stalled.append(stack.enter_context(socket.create_connection(first, 30)))
            with suppress(ConnectionError):
                stalled[-1].sendall(junk(rng, 300) if number % 3 == 1 else b"")
        assert len(push_pull(first).nodes) == 4
        stalled[0].setblocking(False)
        assert stalled[0].recv(1) == b""  # It was closed for a newer one.
    cluster.run(until=lambda: is_acked(first, 1))
    assert cluster.result().flaps == 0


def test_data_for_a_blocked_link_is_bounded(cluster, first):
    cluster.partition("outside")
    with socket.create_connection(first, 50) as connection, pytest.raises(ConnectionError):
        connection.sendall(bytes(2 * BYTES_MAX))
    cluster.heal()
    assert is_acked(first)


@pytest.mark.parametrize(
    "fault",
    [
        lambda cluster: cluster.partition("node-1", "outside"),
        lambda cluster: cluster.block("outside", peers="node-1", direction="in"),
        lambda cluster: cluster.loss(1, target="node-1", direction="out", transport="both"),
    ],
    ids=["partition", "block", "loss"],
)
def test_link_faults_apply_to_outside_peers(cluster, first, net, fault):
    step = fault(cluster)
    assert not is_acked(first, 0.3)
    with pytest.raises(TimeoutError):
        push_pull(first, timeout=0.3)
    assert push_pull((f"{net}.2", 4648)).nodes
    cluster.heal(step.id)
    assert push_pull(first).nodes


def test_latency_applies_in_both_directions(cluster, first):
    start = cluster.latency("300ms", target="outside").time
    assert is_acked(first)
    assert cluster.now - start >= 0.6


def test_fault_for_one_outside_address_is_refused(cluster):
    fault = {"hosts": ["127.9.0.1"], "blocked": True}
    reply = cluster.http("node-1", timeout=60).put("/v1/swimnomad/faults/cut", json=fault)
    assert reply.status_code == 400
    assert "0.0.0.0 stands for all outside peers" in reply.text


def test_port_follows_its_process(cluster, first, net):
    cluster.pause("node-1")
    with pytest.raises(TimeoutError):
        push_pull(first, timeout=0.3)
    cluster.resume("node-1")
    assert push_pull(first).nodes
    cluster.kill("node-1")
    with pytest.raises(ConnectionRefusedError):
        push_pull(first)
    cluster.restart("node-1")
    assert push_pull(first).nodes
    cluster.start("extra")
    assert "extra" in [node.name for node in push_pull((f"{net}.5", 4648)).nodes]


def test_port_in_use_is_reported(net):
    with socket.create_server((f"{net}.2", 4648)), pytest.raises(UsageError, match="node-2 cannot"):
        Cluster(2, listen=f"{net}.1")


def test_probe_finds_a_blocked_link(cluster, net):
    cluster.block("node-2", peers="node-4", transport="udp")
    result = probe([f"{net}.1:4648"], product="serf")
    broken = [
        sorted((link.source, link.target)) for link in result.links if link.status == "broken"
    ]
    assert set(map(tuple, broken)) == {("node-2", "node-4")}


def test_refused_pool_learns_no_member(first, net):
    near = record("near.eu", f"{net}.200", **SERVER | {"region": "eu", "build": "1.11.3"})
    refused = {
        "outside 127.0.0.0/8": record("far", "10.77.0.1"),
        "name of a simulated node": record("node-2.global", f"{net}.201"),
        "not a Nomad server": record("plain", f"{net}.201"),
        "would add the simulated servers": record("n", f"{net}.201", **SERVER, build="1.11.3"),
    }
    with Cluster(3, listen=first[0]) as cluster:
        for reason, member in refused.items():
            reply = push_pull(first, near, member)
            assert isinstance(reply, ErrorReply)
            assert reason in reply.text
            assert reason in cluster.result().outside.refusal
        assert not cluster.outside_members()
        assert len(push_pull(first, near).nodes) == 3


def test_join_sends_no_state_to_a_pool_with_a_member_elsewhere(net):
    pool = PushPull(False, (record("near", f"{net}.200"), record("far", "10.77.0.1")))
    with socket.create_server((f"{net}.200", 7946)) as server, ThreadPoolExecutor() as threads:
        joining = threads.submit(Cluster, 3, product="serf", listen=f"{net}.1", join=f"{net}.200")
        server.settimeout(60)
        with server.accept()[0] as connection:
            assert read_message(connection, stream_codec().reader(dialer=False)).nodes == ()
            connection.sendall(stream_codec().pack(pool, dialer=False))
        with pytest.raises(OperationError, match=r"'far' at 10\.77\.0\.1:7946 is outside"):
            joining.result()
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()


def test_outside_members_are_bounded_and_their_names_stay_text(cluster, first, net):
    push_pull(first, *(record(f"\x1b[2J{n}", f"{net}.200") for n in range(2 * MEMBERS_MAX)))
    assert len(cluster.members("node-1")) == 4 + MEMBERS_MAX
    notes = " ".join(cluster.result().notes)
    assert "exceeds the limit" in notes
    assert "\x1b" not in notes


def test_outside_server_gets_no_vote_and_no_rpc(first, net):
    server = record("real.global", f"{net}.200", **SERVER, build="1.0.4", raft_vsn="2")
    with (
        Cluster(3, raft=True, listen=first[0]) as cluster,
        socket.create_server((f"{net}.200", 4647)) as rpc,
    ):
        push_pull(first, server)
        cluster.run(until=lambda: "skipping Raft peer" in "".join(cluster.logs().values()))
        assert len(cluster.http("node-1", timeout=60).get("/v1/status/peers").json()) == 3
        rpc.setblocking(False)
        with pytest.raises(BlockingIOError):
            rpc.accept()


def test_memberlist_nodes_show_nothing_of_serf(first):
    with Cluster(2, product="memberlist", listen=first[0]) as cluster:
        state = push_pull(first)
        assert not state.user_state
        assert {(node.meta or b"", node.versions[3:]) for node in state.nodes} == {(b"", bytes(3))}
        reply = cluster.http("node-1", timeout=60).put("/v1/swimnomad/event?name=deploy")
        assert "plain memberlist" in reply.text


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"product": "mimir"}, "application data"),
        ({"product": "consul", "servers": 1}, "only gossip"),
        ({"product": "memberlist", "tags": {"a": "b"}}, "no tags"),
        ({"join": "10.77.0.1"}, "only addresses in 127"),
        ({"listen": "0.0.0.0"}, "only addresses in 127"),
        ({"listen": None, "join": "127.0.0.9"}, "requires `listen`"),
        ({"on": "live"}, "requires simulated nodes"),
    ],
)
def test_unsupported_clusters_are_refused_with_the_reason(first, options, reason):
    with pytest.raises(ConfigError, match=reason):
        Cluster(3, **{"listen": first[0], **options})


def test_join_to_an_address_without_a_listener_is_refused(cluster, net):
    reply = cluster.http("node-1", timeout=60).put(f"/v1/agent/join?address={net}.200").json()
    assert (reply["num_joined"], "connection refused" in reply["error"]) == (0, True)
