"""`Cluster.http(origin=…)`: a client that meets the faults of its path."""

import httpx
import pytest

from swimnomad import Cluster
from swimnomad.errors import UsageError

MEMBERS = "/v1/agent/members"
ON = ["sim", pytest.param("live", marks=[pytest.mark.live, pytest.mark.real_clock])]
ZONES = {"a": ["a1", "a2"], "b": ["b1", "b2"]}


def reaches(cluster, origin, node):
    try:
        return cluster.http(node, origin=origin, timeout=1).get(MEMBERS).is_success
    except httpx.ConnectTimeout:
        return False


def seconds(cluster, origin, node, requests=1):
    client, start = cluster.http(node, origin=origin, timeout=60), cluster.now
    for _ in range(requests):
        client.get(MEMBERS).raise_for_status()
    return (cluster.now - start) / requests


@pytest.mark.parametrize("on", ON)
def test_client_is_on_one_side_of_a_partition(on):
    with Cluster(3, on=on) as cluster:
        cluster.partition("s1")
        pairs = [("s1", "s1"), ("s1", "s2"), ("s2", "s1"), ("s2", "s3"), (None, "s1")]
        assert [reaches(cluster, *pair) for pair in pairs] == [True, False, False, True, True]
        cluster.heal()
        cluster.latency("200ms", target="s1")
        assert 0.79 < seconds(cluster, "s2", "s1") < 2  # The handshake is a round trip too.


def test_client_in_a_zone_follows_the_zone_and_not_its_single_nodes():
    with Cluster(zones=ZONES) as cluster:
        cluster.partition("a")
        assert [reaches(cluster, "a", node) for node in ("a2", "b1")] == [True, False]
        cluster.heal()
        cluster.partition("a1")
        assert [reaches(cluster, "a", node) for node in ("a1", "b1")] == [False, True]


def test_one_way_partition_stops_tcp_in_both_directions():
    with Cluster(3) as cluster:
        cluster.partition("s1", one_way=True)
        assert not reaches(cluster, "s1", "s2")
        assert not reaches(cluster, "s2", "s1")


def test_links_of_the_network_apply():
    network = {"links": [{"between": ["a", "b"], "latency": "50ms"}]}
    with Cluster(zones=ZONES, network=network) as cluster:
        assert seconds(cluster, "a", "b1") == pytest.approx(0.2, abs=0.01)
        assert seconds(cluster, "b2", "a1") == pytest.approx(0.2, abs=0.01)
        assert seconds(cluster, "a", "a1") < 0.01


def test_only_the_loss_of_tcp_delays_requests():
    with Cluster(2) as cluster:
        cluster.loss("20%")
        assert seconds(cluster, "s1", "s2", requests=20) < 0.01
        cluster.loss("20%", transport="both")
        assert seconds(cluster, "s1", "s2", requests=50) > 0.1


def test_request_completes_if_the_partition_ends_in_time():
    with Cluster(2) as cluster:
        cluster.partition("s1", duration="2s")
        assert 2 <= seconds(cluster, "s1", "s2") < 5


def test_partition_stops_a_stream():
    with Cluster(3, raft=True) as cluster:
        client = cluster.http("s2", origin="s1", timeout=40)
        with client.stream("GET", "/v1/event/stream") as response:
            lines = response.iter_lines()
            next(lines)
            cluster.partition("s1")
            with pytest.raises(httpx.ReadTimeout):
                next(lines)


def test_other_node_in_the_url_has_its_own_path():
    with Cluster(3) as cluster:
        cluster.partition("node-3")
        with pytest.raises(httpx.ConnectTimeout):
            cluster.http("node-1", origin="node-1").get(f"http://node-3:4646{MEMBERS}")


def test_unknown_origin_is_refused():
    with Cluster(2) as cluster, pytest.raises(UsageError, match="unknown node 'moon'"):
        cluster.http("s1", origin="moon")
