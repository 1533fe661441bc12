"""The step `api-fault`, which must do the same on each backend."""

from contextlib import contextmanager

import httpx
import pytest
from msgspec.structs import replace

from swimnomad import Cluster, checks
from swimnomad.errors import ConfigError
from swimnomad.testing import running_cluster

MEMBERS = "/v1/agent/members"
REAL = [pytest.mark.live, pytest.mark.real_clock]
BACKENDS = [
    "sim",
    pytest.param("ports", marks=REAL),
    pytest.param("live", marks=REAL),
    pytest.param("hosts", marks=pytest.mark.needs("namespaces", "ip", "nft")),
]


@contextmanager
def three_servers(on):
    """`ports` are the real ports of simulated nodes."""
    if on == "ports":
        with running_cluster(3, on="sim") as cluster:
            yield cluster
    else:
        with Cluster(["s1", "s2", "s3"], raft=True, on=on) as cluster:
            yield cluster


def check_each_effect(cluster):
    """Inject each kind of fault into s1. The tests of containers call this too."""
    api = cluster.http("s1", timeout=5)
    cluster.api_fault("s1", delay="1s")
    start = cluster.now
    assert api.get(MEMBERS).is_success
    assert cluster.now - start >= 1
    cluster.heal()

    cluster.api_fault("s1", status=503, path="/v1/agent")
    reply = api.get(MEMBERS)
    assert (reply.status_code, reply.text) == (503, "injected API fault")
    assert api.get("/v1/status/leader").is_success
    assert cluster.http("s2").get(MEMBERS).is_success
    cluster.heal()

    cluster.api_fault("s1", reset=True)
    with pytest.raises(httpx.ReadError):
        api.get(MEMBERS)
    cluster.heal()

    cluster.api_fault("s1", hang=True, duration="3s")
    with pytest.raises(httpx.ReadTimeout):
        api.get(MEMBERS, timeout=0.5)
    assert [member.status for member in cluster.members("s1")] == ["alive"] * 3
    assert api.get(MEMBERS).is_success  # The response arrives when the fault ends.
    cluster.expect(checks.flaps(0))


@pytest.mark.parametrize("on", BACKENDS)
def test_each_effect(on):
    with three_servers(on) as cluster:
        check_each_effect(cluster)


@pytest.mark.parametrize("on", BACKENDS)
def test_fault_survives_a_restart_and_ends_during_a_pause(on):
    with three_servers(on) as cluster:
        cluster.api_fault("s3", status=500)
        cluster.restart("s3")
        assert cluster.http("s3").get(MEMBERS).status_code == 500
        cluster.pause("s3")
        cluster.heal()
        cluster.resume("s3")
        assert cluster.http("s3").get(MEMBERS).is_success


def test_rate_hits_that_fraction_of_the_requests():
    with Cluster(1) as cluster:
        cluster.api_fault(status=500, rate="30%")
        api = cluster.http("s1")
        assert 40 < sum(api.get(MEMBERS).is_error for _ in range(200)) < 80


@pytest.mark.parametrize(
    ("fault", "is_executed"),
    [({"delay": "9s"}, True), ({"hang": True}, True), ({"status": 500}, False)],
)
def test_write_takes_effect_unless_it_is_rejected(fault, is_executed):
    path = "/v1/operator/autopilot/configuration"
    with Cluster(3, raft=True) as cluster:
        cluster.api_fault("s1", **fault)
        with pytest.raises(httpx.HTTPError):
            cluster.http("s1").put(path, json={"MaxTrailingLogs": 7}).raise_for_status()
        assert (cluster.http("s2").get(path).json()["MaxTrailingLogs"] == 7) == is_executed


def test_fault_applies_to_a_node_that_starts_later():
    with Cluster(2) as cluster:
        cluster.api_fault(status=500)
        (name,) = cluster.start(1).nodes
        assert cluster.http(name).get(MEMBERS).status_code == 500


def test_fault_changes_no_gossip():
    def events(**fault):
        with Cluster(5) as cluster:
            if fault:
                cluster.api_fault(**fault)
            cluster.kill("node-3")
            cluster.run("60s")
            return cluster.events("member")

    assert events(hang=True) == events()


@pytest.mark.parametrize(
    ("fault", "error"),
    [
        ({}, "delay: required unless `hang`, `reset` or `status` is given"),
        ({"status": 200}, "status: expected an error status from 400 to 599, got 200"),
        ({"status": 500, "reset": True}, "status: cannot be combined with `reset`"),
        ({"hang": True, "rate": 0}, "rate: must be above 0%"),
        ({"hang": True, "path": "v1"}, "path: expected the start of a URL's path"),
        ({"delay": "2h"}, "delay: expected at most 3600 s"),
    ],
)
def test_invalid_fault_is_refused(fault, error):
    with Cluster(1) as cluster, pytest.raises(ConfigError, match=error):
        cluster.api_fault(**fault)


def test_product_without_a_simulated_api_is_refused():
    with Cluster(3, product="consul") as cluster, pytest.raises(ConfigError, match="not simulated"):
        cluster.api_fault(hang=True)


@pytest.mark.live
def test_agent_takes_the_fault_only_if_it_allows_faults():
    def forbidding(config):
        is_allowed = config.name == "s1"
        return replace(config, gossip=replace(config.gossip, allow_faults=is_allowed))

    with running_cluster(2, elects=False, config=forbidding) as cluster:
        path, fault = "/v1/swimnomad/faults/down", {"api": {"status": 500}}
        assert cluster.http("s2").put(path, json=fault).status_code == 403
        api = cluster.http("s1")
        assert api.put(path, json=fault | {"blocked": True}).status_code == 400
        assert api.put(path, json=fault).is_success
        assert api.get(MEMBERS).status_code == 500
        assert api.delete(path).is_success
        assert api.get(MEMBERS).is_success
