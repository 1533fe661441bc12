"""Loki, Mimir and Tempo gossip a hash ring, and results say when it would have failed requests."""

import pytest

from swimnomad.features.ring.quorums import failing_without_zones
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.settings import read_configuration
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.batch.rollouts import rollout_outcome
from swimnomad.tools.batch.runs_summary import harm_sentences
from swimnomad.tools.batch.sample import sample_of
from tests.features.test_updates import BOTH, outcomes, run

QUICK = "heartbeat_period: 2s, heartbeat_timeout: 10s"


def loki(nodes="nodes: 4", settings=QUICK):
    return f"product: loki, {nodes}, overrides: {{{settings}}}"


@BOTH
def test_twelve_idle_nodes_send_what_real_dskit_sends(on):
    """Real nodes sent 14,980 bytes and opened 11.4 to 13.7 connections per second."""
    result = run(
        "product: loki, zones: {a: 4, b: 4, c: 4}",
        expect=[
            "load: {bytes-per-second: 1000}, at: 20s",
            "load: {connections-per-second: 15}, at: 20s",
        ],
        on=on,
    )
    assert outcomes(result) == ["failed", "passed"]
    assert result.load.bytes == pytest.approx(14_980, rel=0.1)
    assert result.load.connections == pytest.approx(12, rel=0.15)
    assert result.load.cross_zone_bytes / result.load.bytes == pytest.approx(8 / 11, rel=0.1)


@BOTH
def test_quorum_that_is_lost_at_the_very_start_fails_the_check(on):
    result = run(loki(), "kill: [node-1, node-2]", expect=["ring-quorum"], on=on)
    assert outcomes(result) == ["failed"]


@BOTH
def test_only_the_members_of_the_ring_send_heartbeats(on):
    def sent(ring):
        return run(f"product: loki, nodes: 6{ring}", on=on, more="duration: 20s").bytes

    everyone, some, none = sent(""), sent(", ring: 2"), sent(", ring: 0")
    assert (some - none) / (everyone - none) == pytest.approx(1 / 3, rel=0.2)


@BOTH
@pytest.mark.parametrize(("seeds", "per_rejoin"), [("", 10), (", seeds: 3", 3)])
def test_rejoin_is_a_push_pull_with_every_seed(seeds, per_rejoin, on):
    """Ten real nodes that listed each other started 301 push/pulls in 30 s."""
    cluster = f"product: memberlist, nodes: 10, rejoin: 10s{seeds}"
    result = run(cluster, on=on, more="duration: 30s")
    assert result.load.connections * 10 * 30 == pytest.approx(30 * per_rejoin + 10, abs=4)


@BOTH
@pytest.mark.parametrize(("product", "factor"), [("loki, ring: 0", 1), ("memberlist", 1.37)])
def test_compression_enlarges_a_state_except_on_dskit(product, factor, on):
    result = run(f"product: {product}, nodes: 3, state: 100kB", on=on, more="duration: 30s")
    assert result.bytes == pytest.approx(3 * 2 * 100_000 * factor, rel=0.02)


def test_rejoin_interval_of_dskit_contacts_every_node():
    def connections(settings):
        cluster = loki("nodes: 10, ring: 0", settings)
        return run(cluster, more="duration: 30s\nsettle: 1ms").load.connections * 10 * 30

    assert connections("rejoin_interval: 10s") - connections("") == pytest.approx(300, abs=15)


@BOTH
def test_entry_of_a_killed_node_turns_unhealthy_after_the_timeout(on):
    result = run(
        loki(),
        "at: 3s, kill: {target: node-2, for: 20s}",
        expect=["unhealthy-entries: 0", "unhealthy-entries: {of: node-1}", "ring-quorum: "],
        on=on,
    )
    assert outcomes(result) == ["failed", "passed", "passed"]
    (period,) = result.unhealthy_periods
    assert (period.subject, period.peers, period.is_lower_bound) == ("node-2", 4, False)
    assert 3 - 2 - 1 + 10 < period.start_s <= 3 + 10
    assert period.start_s + period.length_s == pytest.approx(23 + 2 + 1, abs=1)
    assert "The ring entry of node-2 was unhealthy on 4 nodes" in result.headline


@pytest.mark.parametrize(
    ("stop", "address", "delay", "on"),
    [
        *(("kill", "", 5, on) for on in ("sim", "model")),
        *(("leave", "", 0, on) for on in ("sim", "model")),
        ("kill", ", address: new", 0, "sim"),
    ],
)
def test_restart_writes_the_entry_at_once_only_if_that_has_changed(stop, address, delay, on):
    cluster = loki(settings="heartbeat_timeout: 12s, unregister_on_shutdown: false")
    steps = f"at: 1s, {stop}: node-2", f"at: 20s, restart: {{target: node-2{address}}}"
    period = run(cluster, *steps, on=on, more="duration: 28s").unhealthy_periods[0]
    assert period.start_s + period.length_s == pytest.approx(21 + delay, abs=1)


@BOTH
@pytest.mark.parametrize(("unregisters", "unhealthy"), [("true", 0), ("false", 1)])
def test_graceful_leave_removes_the_entry_only_if_the_node_unregisters(unregisters, unhealthy, on):
    cluster = loki(settings=f"{QUICK}, unregister_on_shutdown: {unregisters}")
    assert run(cluster, "at: 1s, leave: node-2", on=on).unhealthy_entries == unhealthy


@BOTH
@pytest.mark.parametrize(
    ("down", "is_zone_aware", "outage"), [("a-*", True, 0), ("a-*", False, 2), ("'*-1'", True, 2)]
)
def test_two_stopped_ingesters_fail_requests_unless_they_share_a_zone(
    down, is_zone_aware, outage, on
):
    cluster = loki("zones: {a: 2, b: 2, c: 2}", f"zone_awareness_enabled: {is_zone_aware}")
    step = f"at: 1500ms, pause: {{target: {down}, for: 2s}}"
    result = run(cluster, step, on=on, more="duration: 5s")
    assert result.ring_write_outage_s == result.ring_read_outage_s == pytest.approx(outage, abs=0.5)
    assert rollout_outcome(result) == ("failed" if outage else "passed")


def test_outage_starts_at_the_fault_and_not_at_the_next_sample():
    steps = "at: 1100ms, kill: [node-1, node-2]", "at: 1200ms, restart: node-1"
    (writes, _) = run(loki(), *steps, more="duration: 3s").ring_outages
    assert (writes.subject, writes.start_s) == ("writes", 1.1)
    assert 0.1 + 0.5 < writes.length_s < 2  # Its clients wait for about a second to connect again.


def test_minority_of_a_partition_loses_its_quorum_and_marks_the_others_unhealthy():
    result = run(loki(), "at: 1s, partition: {side: node-4, for: 15s}", expect=["ring-quorum: "])
    assert {one.subject: one.peers for one in result.ring_outages} == {"writes": 1, "reads": 1}
    peers = {one.subject: one.peers for one in result.unhealthy_periods}
    assert peers == {"node-1": 1, "node-2": 1, "node-3": 1, "node-4": 3}
    assert "writes and reads had no quorum on 1 node" in result.checks[0].measured


def test_ring_check_is_unknown_if_the_run_ends_before_an_entry_can_time_out():
    step, checks = "at: 1s, kill: node-2", ["unhealthy-entries: 0"]
    assert outcomes(run(loki(settings=""), step, expect=checks, more="duration: 55s")) == [
        "unknown"
    ]


@pytest.mark.parametrize(("seconds", "outcome"), [(5, "unknown"), (15, "failed")])
def test_ring_that_never_has_a_quorum_passes_no_check(seconds, outcome):
    cluster = "product: loki, nodes: 3, ring: 1"
    result = run(cluster, expect=["ring-quorum: "], more=f"duration: {seconds}s")
    assert (outcomes(result), rollout_outcome(result)) == ([outcome], outcome)
    assert "a lower `replication_factor`" in result.checks[0].measured


@BOTH
@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_ring_is_down_while_all_nodes_are(fault, on):
    step = f"at: 3s, {fault}: {{target: '*', for: 20s}}"
    result = run(loki(), step, expect=["ring-quorum", "unhealthy-entries: 0"], on=on)
    assert outcomes(result) == ["failed", "failed"]
    # The clients of a killed ingester wait for up to 6 s before they connect again.
    assert 20 <= result.ring_write_outage_s == result.ring_read_outage_s <= 27
    assert "writes and reads had no quorum on 4 nodes" in result.checks[0].measured
    assert result.all_down_s == pytest.approx(20)


@BOTH
@pytest.mark.parametrize(("step", "outcome"), [("start: extra", "passed"), ("kill: '*'", "failed")])
def test_ring_that_starts_empty_is_excused_only_while_it_forms(step, outcome, on):
    text = f"cluster: {{{loki()}}}\nsteps: [{{{step}}}]\nexpect: [ring-quorum]\nduration: 30s"
    result = run_scenario(load_text(text, on), 1, RunOptions(on=on, has_journal=False))
    assert outcomes(result) == [outcome]


@BOTH
def test_ring_stays_down_if_the_restarted_nodes_never_get_a_quorum(on):
    cluster = loki("zones: {a: 2, b: 2, c: 2}", f"{QUICK}, zone_awareness_enabled: true")
    steps = "at: 3s, kill: '*'", "after: 2s, restart: a"
    result = run(cluster, *steps, expect=["ring-quorum", "unhealthy-entries: 0"], on=on)
    assert outcomes(result) == ["failed", "failed"]
    assert result.ring_outage_is_lower_bound
    assert {one.subject for one in result.unhealthy_periods} == {"b-1", "b-2", "c-1", "c-2"}


@BOTH
@pytest.mark.parametrize("product", ["loki", "memberlist", "consul"])
def test_rollout_that_stops_all_nodes_at_once_is_unsafe(product, on):
    steps = ["rollout: {batch: 3, how: leave}"] if on == "sim" else ["leave: '*'", "restart: '*'"]
    result = run(f"product: {product}, nodes: 3", *steps, on=on)
    assert rollout_outcome(result) == "failed"
    assert "no node was running for" in result.headline.lower()
    assert any("No node was running" in text for text in harm_sentences(sample_of([result])))


@pytest.mark.parametrize(("target", "nodes"), [("'*'", 4), ("node-4", 1)])
def test_blocked_node_counts_once_in_an_outage(target, nodes):
    result = run(loki("nodes: 4, ring: 3"), f"block: {{target: {target}, for: 5s}}")
    assert {one.peers for one in result.ring_outages} == {nodes}


@pytest.mark.parametrize("rejoin", ["", "rejoin_interval: 20s"])
def test_skipping_idle_time_keeps_the_ring_healthy_and_its_traffic(rejoin):
    cluster, step = loki("zones: {a: 2, b: 2}", rejoin), "at: 200s, kill: a-1"
    full = run(cluster, step, more="duration: 400s")
    skipped = run(cluster, step, more="duration: 400s\nskip-idle: true")
    assert skipped.skipped.seconds > 200
    for result in (full, skipped):
        ((node, start),) = [(one.subject, one.start_s) for one in result.unhealthy_periods]
        assert (node, start) == ("a-1", pytest.approx(257, abs=3))
    for rate in ("bytes", "connections", "cross_zone_bytes"):
        assert getattr(skipped.load, rate) == pytest.approx(getattr(full.load, rate), rel=0.1)


@pytest.mark.parametrize(
    ("factor", "listed", "failing", "requests"),
    [
        (3, 9, 1, []),
        (3, 9, 2, ["writes", "reads"]),
        (3, 2, 0, []),
        (3, 2, 1, ["writes", "reads"]),
        (3, 1, 0, ["writes", "reads"]),
        (2, 9, 1, ["writes"]),
        (1, 9, 1, ["writes", "reads"]),
        (5, 9, 2, []),
    ],
)
def test_quorum_follows_the_replication_factor(factor, listed, failing, requests):
    kinds = ("writes", "reads")
    assert [one for one in kinds if failing_without_zones(one, factor, listed, failing)] == requests


@pytest.mark.parametrize("name", ["loki", "mimir", "tempo"])
def test_ring_settings_are_rendered_where_the_product_reads_them(name, tmp_path):
    product, path = product_named(name), tmp_path / "config.yaml"
    settings = {"heartbeat_period": 7.0, "heartbeat_timeout": 90.0, "gossip_nodes": 5}
    path.write_text(product.render(settings))
    assert read_configuration(path, product).settings == settings


def test_ring_settings_of_other_components_are_not_taken_for_those_of_the_ingesters(tmp_path):
    path = tmp_path / "mimir.yaml"
    path.write_text("ruler: {ring: {heartbeat_period: 1s}}\ningester: {ring: {num_tokens: 512}}\n")
    assert read_configuration(path, product_named("mimir")).settings == {"num_tokens": 512}


JUNK_SIZES = [9, 12, 17, 512]


@pytest.mark.parametrize("size", JUNK_SIZES)
def test_junk_is_neither_a_ring_entry_nor_a_delivered_update(size):
    flood = f"flood: {{target: node-1, size: {size}, for: 5s}}"
    result = run(loki(), flood, "broadcast: true", expect=["ring-quorum"], more="duration: 20s")
    assert outcomes(result) == ["passed"]
    assert (result.unhealthy_entries, result.updates_missed) == (0, 0)


@pytest.mark.parametrize("size", JUNK_SIZES)
def test_junk_is_not_relayed(size):
    quiet = run(loki(), more="duration: 20s")
    flood = f"flood: {{target: node-1, size: {size}, for: 5s}}"
    flooded = run(loki(), flood, more="duration: 20s")
    assert flooded.bytes == pytest.approx(quiet.bytes, rel=0.1)
