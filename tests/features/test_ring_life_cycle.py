"""A ring entry joins, leaves, turns unhealthy and is forgotten, and requests fail accordingly."""

import random
from bisect import bisect
from itertools import chain, islice

import pytest

from swimnomad.errors import ConfigError
from swimnomad.features.ring.quorums import Zone, failing_with_zones, failing_without_zones
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from tests.features.test_ring import QUICK, loki
from tests.features.test_updates import BOTH, outcomes, run

ROLLOUT = "rollout: {how: leave, downtime: 2s, pause: 10s}"


@pytest.mark.parametrize(
    ("settings", "outcome"),
    [
        ("", "passed"),
        ("observe_period: 40s", "failed"),
        ("observe_period: 40s, tokens_file_path: tokens", "passed"),
        ("observe_period: 40s, unregister_on_shutdown: false", "passed"),
    ],
)
@BOTH
def test_rollout_fails_requests_while_several_entries_are_joining(settings, outcome, on):
    result = run(loki("nodes: 5", settings), ROLLOUT, expect=["ring-quorum"], on=on)
    assert outcomes(result) == [outcome]


@BOTH
def test_rollout_that_waits_for_the_ring_lets_each_entry_join(on):
    step = "rollout: {how: leave, ready: ring}"
    assert run(loki("nodes: 5", "observe_period: 40s"), step, expect=["ring-quorum"], on=on).passed


@pytest.mark.parametrize(("replay", "outcome"), [("3s", "passed"), ("30s", "failed")])
@BOTH
def test_ingester_serves_nothing_while_it_replays_its_log(replay, outcome, on):
    cluster = f"{loki('nodes: 5', 'unregister_on_shutdown: false')}, replay-time: {replay}"
    assert outcomes(run(cluster, ROLLOUT, expect=["ring-quorum"], on=on)) == [outcome]


@pytest.mark.parametrize(
    "shutdown", ["overrides: {zone_awareness_enabled: true, final_sleep: 20s}", "flush-time: 20s"]
)
@BOTH
def test_leaving_entry_fails_writes_for_the_time_of_its_shutdown(shutdown, on):
    """Real dskit failed writes for 18.8 s of a shutdown of 20 s."""
    zoned = "" if "overrides" in shutdown else ", overrides: {zone_awareness_enabled: true}"
    cluster = f"product: mimir, zones: {{a: 3, b: 3, c: 3}}, {shutdown}{zoned}"
    result = run(cluster, "at: 10s, kill: a-1", "after: 90s, leave: b-3", on=on)
    assert result.ring_write_outage_s == pytest.approx(20, abs=2)
    assert result.ring_failed_writes == pytest.approx(1 / 9)


@pytest.mark.parametrize(("forgets", "outcome"), [("true", "passed"), ("false", "failed")])
def test_autoforget_removes_an_unhealthy_entry_before_the_next_crash(forgets, outcome):
    steps = [f"at: {at}s, replace: {{target: node-{n}, how: kill}}" for at, n in ((5, 1), (45, 2))]
    cluster = loki("nodes: 5", f"{QUICK}, autoforget_unhealthy: {forgets}")
    assert outcomes(run(cluster, *steps, expect=["ring-quorum"])) == [outcome]


def test_stale_entry_keeps_a_new_ingester_unready():
    steps = "kill: node-4", "after: 20s, rollout: {target: node-1, ready: ring, timeout: 1m}"
    result = run(loki(), *steps)
    assert result.outcome == "failed"
    assert "node-4" in result.checks[0].measured
    assert any("forget it on the ring's status page" in note for note in result.notes)
    assert run(loki(settings=f"{QUICK}, autoforget_unhealthy: true"), *steps).passed


@pytest.mark.parametrize(("down", "reads"), [("a-*", 0), ("[a-1, b-2]", 0), ("'*-1'", 1)])
def test_read_through_kafka_needs_one_owner_of_each_partition(down, reads):
    settings = "ingest_storage: true, zone_awareness_enabled: true"
    cluster = f"product: mimir, zones: {{a: 2, b: 2}}, overrides: {{{settings}}}"
    result = run(cluster, f"at: 1s, pause: {{target: {down}, for: 5s}}")
    assert (result.ring_failed_writes, result.ring_failed_reads) == (0, reads)


def test_autoforget_is_unknown_on_the_model():
    result = run(loki(settings="autoforget_unhealthy: true"), expect=["ring-quorum"], on="model")
    assert outcomes(result) == ["unknown"]
    assert "does not simulate `autoforget_unhealthy`" in result.checks[0].measured


@BOTH
@pytest.mark.parametrize(("grace", "seconds"), [("5s", 5), ("1m", 20)])
def test_rollout_kills_an_ingester_at_the_end_of_its_grace_period(grace, seconds, on):
    cluster = f"{loki('nodes: 5', 'unregister_on_shutdown: false')}, flush-time: 20s"
    rollout = f"rollout: {{target: node-2, how: leave, grace: {grace}, downtime: 0s}}"
    result = run(cluster, "kill: node-1", rollout, on=on)
    redial = 7.2  # The longest time for which clients back off from the restarted node.
    assert seconds <= result.ring_write_outage_s < seconds + redial


@BOTH
@pytest.mark.parametrize("seed", range(1, 5))
def test_batch_that_restarts_together_joins_the_nodes_that_kept_running(seed, on):
    text = """
    cluster: {product: mimir, zones: {a: 20, b: 3}, ring: 0, start: converged}
    steps: [{leave: a}, {after: 2s, restart: a}]
    expect: [{converged: true, within: 5s}]
    """
    assert run_scenario(load_text(text, on), seed, RunOptions(on=on)).passed


@BOTH
@pytest.mark.parametrize(
    "how", ["how: kill", "how: leave, name: new", "name: new, surge: true, data: empty"]
)
def test_rollout_replaces_the_clients_of_a_cluster_with_servers(how, on):
    cluster = "product: consul, nodes: 8, servers: 3"
    result = run(
        cluster, f"rollout: {{target: clients, batch: 2, {how}}}", expect=["converged"], on=on
    )
    assert result.passed


@pytest.mark.parametrize("argument", ["address: new", "ready: leader"])
def test_model_rejects_a_rollout_that_it_cannot_simulate(argument):
    text = f"cluster: {{product: consul, nodes: 5, servers: 3}}\nsteps: [rollout: {{{argument}}}]"
    with pytest.raises(ConfigError, match="is not supported on model"):
        load_text(text, "model")


def walked_fraction(zones, failing, factor):
    """Walk a ring of random tokens as dskit does, and return the fraction without a quorum."""
    rng = random.Random(1)
    tokens = sorted((rng.random(), node) for node in range(len(zones)) for _ in range(2000))
    failed = 0
    for _ in range(5000):
        start, replicas = bisect(tokens, (rng.random(),)), {}
        for _, node in chain(islice(tokens, start, None), tokens):
            replicas.setdefault(zones[node], node)
            if len(replicas) == factor:
                break
        failed += sum(node not in failing for node in replicas.values()) <= factor // 2
    return failed / 5000


@pytest.mark.slow
@pytest.mark.parametrize(
    ("size", "failing", "factor"), [(9, 2, 3), (5, 3, 3), (6, 1, 2), (7, 3, 5)]
)
def test_fraction_of_failed_writes_is_that_of_a_walk_around_the_ring(size, failing, factor):
    walked = walked_fraction(range(size), range(failing), factor)
    assert failing_without_zones("writes", factor, size, failing) == pytest.approx(walked, abs=0.03)


@pytest.mark.slow
@pytest.mark.parametrize(
    "zones", [[(3, 1), (3, 1), (3, 0)], [(2, 2), (4, 1), (1, 0)], [(2, 2), (2, 1), (3, 0), (1, 1)]]
)
def test_fraction_of_failed_writes_with_zones_is_that_of_a_walk(zones):
    nodes = [(zone, n < down) for zone, (size, down) in enumerate(zones) for n in range(size)]
    failing = {node for node, (_, is_down) in enumerate(nodes) if is_down}
    walked = walked_fraction([zone for zone, _ in nodes], failing, 3)
    fraction = failing_with_zones("writes", 3, [Zone(*zone) for zone in zones])
    assert fraction == pytest.approx(walked, abs=0.03)


@pytest.mark.parametrize(
    ("product", "fault", "warns"),
    [("mimir", "pause", True), ("mimir", "kill", False), ("loki", "pause", False)],
)
def test_note_warns_that_a_query_of_mimir_waits_for_a_silent_ingester(product, fault, warns):
    result = run(f"product: {product}, nodes: 3", f"{fault}: {{target: node-1, for: 5s}}")
    assert result.ring_read_outage_s == 0
    assert any("hedging-delay" in note for note in result.notes) == warns


def test_restarted_nodes_serve_reads_while_writes_still_lack_their_quorum():
    cluster = loki("nodes: 4, ring: [node-1, node-2]", "replication_factor: 2")
    steps = "kill: node-1", "after: 2s, restart: [node-3, node-4]", "after: 5s, restart: node-2"
    result = run(cluster, *steps, more="duration: 30s")
    assert result.ring_write_outage_s == pytest.approx(30, abs=1)
    assert result.ring_read_outage_s < 5


@BOTH
@pytest.mark.parametrize(("version", "writes"), [("", 0), (", version: '2.10'", 1 / 3)])
def test_only_tempo_2_writes_to_ingesters(version, writes, on):
    result = run(f"product: tempo, nodes: 3{version}", "kill: {target: node-1, for: 5s}", on=on)
    assert result.ring_failed_writes == pytest.approx(writes)
