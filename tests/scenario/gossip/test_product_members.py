"""A simulated product is that product's member, with its own tags, limits and rules."""

import pytest

from swimnomad.journal.replay import replay
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.plain import PlainNode
from swimnomad.protocol.serf.queues import queue_depth_max
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from tests.scenario.gossip.runs import converged, run, scenario_text


def first_core(product):
    cores = []
    run(
        converged(3, product),
        seconds=1,
        observe=lambda world: cores.append(world.hosts["node-1"].core),
    )
    return cores[-1]


@pytest.mark.parametrize(
    ("product", "kind", "role"),
    [
        ("nomad", NomadCore, "nomad"),
        ("swimnomad", NomadCore, "nomad"),
        ("consul", SerfNode, "node"),
        ("consul-wan", SerfNode, "consul"),
        ("serf", SerfNode, None),
        ("loki", PlainNode, None),
        ("memberlist", PlainNode, None),
    ],
)
def test_only_nomad_and_swimnomad_run_nomads_core(product, kind, role):
    core = first_core(product)
    assert type(core) is kind
    assert core.serf.name == "node-1.global"
    tags = core.serf.config.tags
    assert tags["role"] == role if role else not tags


@pytest.mark.parametrize("product", ["consul", "serf", "loki"])
def test_journal_of_a_product_replays(product, tmp_path):
    text = scenario_text(
        converged(3, product), "at: 1s, leave: node-3", "restart: node-3", seconds=20
    )
    run_scenario(load_text(text, "sim"), 1, RunOptions(journal_path=tmp_path / "journal"))
    replayed = replay((tmp_path / "journal").read_text().splitlines(keepends=True), "node-3")
    assert replayed.difference is None
    assert replayed.effects > 100


def test_queue_limit_of_consul_grows_with_the_pool():
    consul, serf = (first_core(product).serf.config for product in ("consul", "serf"))
    assert [queue_depth_max(consul, members) for members in (10, 2048, 5000)] == [
        4096,
        4096,
        10_000,
    ]
    assert queue_depth_max(serf, 5000) == 4096
    assert (consul.queue_depth_warning, serf.queue_depth_warning) == (1_000_000, 128)


@pytest.mark.parametrize(("product", "votes"), [("serf", True), ("consul", False)])
def test_only_serf_votes_on_a_name_conflict(product, votes):
    hosts = {}
    result = run(
        converged(5, product),
        "at: 1s, conflict: node-2",
        seconds=60,
        observe=lambda world: hosts.update(world.hosts),
    )
    assert hosts["node-2"].is_running
    assert hosts["node-2+twin"].is_running != votes
    assert ("the duplicate lost the vote and shut down" in result.headline) == votes


@pytest.mark.parametrize(("version", "rejoins"), [("1.4", True), ("1.5", False)])
def test_nomad_before_1_5_ignores_rejoin_after_leave(version, rejoins):
    result = run(
        converged(3, "nomad", f"version: '{version}', overrides: {{rejoin_after_leave: false}}"),
        "leave: node-3",
        "after: 30s, restart: {target: node-3, join: false}",
        expect=["status: {of: node-3, as: alive}, within: 120s"],
    )
    assert result.passed == rejoins
    assert ("Nomad before 1.5 ignores `rejoin_after_leave`." in result.notes) == rejoins
