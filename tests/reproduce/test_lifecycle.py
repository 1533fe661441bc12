"""Simulated products go and return as the real ones did."""

import json
from pathlib import Path

import pytest

from reproduce import lifecycle
from swimnomad import Cluster

REAL = json.loads(lifecycle.STORED.read_text())


@pytest.mark.slow
@pytest.mark.parametrize(
    "product", ["serf", "consul", pytest.param("nomad", marks=pytest.mark.long)]
)
def test_simulator_gives_each_real_outcome(product):
    assert lifecycle.differences(product, REAL[product]) == {}


def test_manual_shows_the_real_outcomes():
    page = Path(__file__).parents[2] / "docs/reference/products.md"
    assert lifecycle.table(REAL) in page.read_text(encoding="utf-8")


def status_of_s3(cluster):
    return {member.name: member.status for member in cluster.members("s1")}.get("node-3")


def after_leave_and_restart(**options):
    with Cluster(3, **options) as cluster:
        cluster.leave("s3")
        cluster.restart("s3", join=False, after="10s")
        cluster.run("10s")
        return status_of_s3(cluster)


@pytest.mark.parametrize(
    ("options", "status"),
    [
        ({}, "alive"),
        ({"overrides": {"rejoin_after_leave": False}}, "left"),
        ({"product": "nomad", "raft": True}, "left"),
        ({"product": "nomad", "raft": True, "version": "1.4.3"}, "alive"),
        ({"product": "consul"}, "left"),
        ({"product": "consul", "overrides": {"rejoin_after_leave": True}}, "alive"),
        ({"product": "memberlist"}, "left"),
    ],
)
def test_rejoin_after_leave_follows_the_product(options, status):
    assert after_leave_and_restart(**options) == status


def test_rejoin_after_leave_is_read_from_a_configuration(tmp_path):
    config = tmp_path / "nomad.hcl"
    config.write_text("server {\n  enabled = true\n  rejoin_after_leave = true\n}\n")
    assert after_leave_and_restart(config=config) == "alive"


@pytest.mark.needs("namespaces", "ip", "nft", "serf")
@pytest.mark.parametrize(("program", "rejoins"), [("serf", True), ("swimnomad", False)])
def test_real_programs_get_rejoin_after_leave(program, rejoins):
    options = {"product": program, "overrides": {"rejoin_after_leave": rejoins}}
    status = after_leave_and_restart(on="hosts", program=program, **options)
    assert status == ("alive" if rejoins else "left")


def test_prune_of_a_live_nomad_server_returns_when_it_is_gone():
    cluster = Cluster(3, product="nomad", raft=True)
    query = {"node": cluster.node("s3").api_name, "prune": "true"}
    response = cluster.http("s1", timeout=60).put("/v1/agent/force-leave", params=query)
    assert 6 <= response.elapsed.total_seconds() < 7  # Nomad 1.11.3 took 6.7 s.
    assert status_of_s3(cluster) is None
