"""Scenarios from public reports get the outcome that the real product or its source gives."""

import re
from pathlib import Path

import pytest

from swimnomad import run_file
from swimnomad.errors import ConfigError
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.settings import read_configuration
from swimnomad.scenario.files.loader import load_scenario
from tests.features.test_updates import outcomes, run, text_of

INPUTS = Path(__file__).parent / "inputs" / "verdicts"
EXAMPLES = Path(__file__).parents[2] / "examples" / "load"


def slow(*case):
    return pytest.param(*case, marks=pytest.mark.slow)


def run_with(tmp_path, configuration, cluster, *checks):
    name = "config.hcl" if "=" in configuration else "config.yaml"
    (tmp_path / name).write_text(configuration)
    text = text_of(f"config: {name}, nodes: 3, {cluster}", expect=checks, more="duration: 90s")
    (path := tmp_path / "s.yaml").write_text(text)
    return run_file(path, seed=1)


@pytest.mark.parametrize(
    ("name", "outcome", "text"),
    [
        ("mimir-no-zones-kill-zone", "failed", "reads had no quorum"),
        ("mimir-chart-pause", "passed", ""),
        ("mimir-kafka-one-zone", "failed", "reads had no quorum"),
        ("mimir-kafka-kill-two", "passed", "always had a quorum"),
        ("mimir-values-unzoned-nodes", "unknown", "the nodes have no zones"),
        ("loki-distributed-kill-zone", "passed", "always had a quorum"),
        ("loki-common-ring-kill-one", "passed", "always had a quorum"),
        ("tempo2-kill-one", "passed", "always had a quorum"),
        ("tempo-kill-one", "failed", "node-1, reads had no quorum"),
        ("all-zones-unready", "failed", "writes and reads had no quorum"),
        slow("consul-leave", "failed", "leader change"),
        ("consul-own-address", "failed", "node-3 does not list node-1, node-2"),
        ("consul-1.13", "unknown", "hashicorp/raft#524"),
        slow("alertmanager-backlog", "unknown", "prunes its queue"),
    ],
)
def test_reported_case_has_the_real_outcome(name, outcome, text):
    result = run_file(INPUTS / f"{name}.yaml", seed=1)
    assert result.outcome == outcome
    assert text in result.checks[0].measured


def test_server_without_its_own_address_keeps_retrying_its_join(tmp_path):
    text = (INPUTS / "consul-own-address.yaml").read_text()
    (path := tmp_path / "s.yaml").write_text(text.replace("config: own-address.hcl, ", ""))
    assert run_file(path, seed=1).passed


@pytest.mark.parametrize(
    ("product", "text"),
    [
        ("consul", 'retry_interval = "5s"'),
        ("consul", "args: [agent, -retry-interval=5s]"),
        ("consul-wan", 'retry_interval_wan = "5s"'),
        ("nomad", 'server { server_join { retry_interval = "5s" } }'),
        ("nomad", 'server { retry_interval = "5s" }'),
        ("serf", '{"retry_interval": "5s"}'),
    ],
)
def test_retry_interval_is_read_and_printed(product, text, tmp_path):
    for _ in ("the given text", "our own"):
        path = tmp_path / {"a": "args.yaml", "{": "agent.json"}.get(text[0], "agent.hcl")
        path.write_text(text)
        config = read_configuration(path, product_named(product))
        assert (config.settings, config.unsimulated) == ({"retry_interval": 5.0}, {})
        text = config.product.render(config.settings)


@pytest.mark.parametrize("on", ["sim", "model"])
@pytest.mark.parametrize(("interval", "outcome"), [("2s", "passed"), ("2m", "failed")])
def test_node_that_starts_alone_joins_after_its_retry_interval(on, interval, outcome):
    cluster = f"product: consul, nodes: 3, overrides: {{retry_interval: {interval}}}"
    steps = "block: {for: 30s}, id: cut", "start: 1"
    check = "status: {of: node-1, as: alive, seen-by: node-4}, within: 100s, of: cut"
    assert run(cluster, *steps, expect=[check], on=on).outcome == outcome


def test_shipped_kubernetes_servers_have_no_unknown_key():
    path = Path(__file__).parents[2] / "deploy" / "kubernetes" / "servers.yaml"
    config = read_configuration(path, product_named("swimnomad"))
    assert (config.settings["retry_interval"], config.unsimulated) == (5.0, {})


def test_consul_limits_the_payload_of_an_event_from_1_22():
    with pytest.raises(ConfigError, match="300"):
        load_scenario(INPUTS / "consul-event-350.yaml")
    step, check = "broadcast: {rate: 1, size: 350B, for: 3s}", "delivered: 100%, within: 5s"
    assert run("product: consul, version: 1.21.0, nodes: 4", step, expect=[check]).passed


def test_configuration_of_another_product_is_rejected(tmp_path):
    values = (INPUTS / "mimir-values.yaml").read_text()
    with pytest.raises(ConfigError, match="configuration of Mimir, but the product is consul"):
        run_with(tmp_path, values, "product: consul", "converged")


def test_values_give_the_replicas_the_zones_and_the_rings():
    cluster = load_scenario(EXAMPLES / "zone-rollout.yaml").cluster
    ingesters = [name for name, group in cluster.node_groups.items() if group == "ingester"]
    assert (cluster.product, cluster.size, len(ingesters)) == ("mimir", 204, 60)
    assert {cluster.node_places[name] for name in ingesters[:20]} == {"zone-a"}


def test_operator_learns_the_safety_and_the_cost_from_the_values(tmp_path):
    values = (EXAMPLES / "values" / "mimir.yaml").read_text()
    small = re.sub(r"replicas: (\d+)", lambda found: f"replicas: {int(found[1]) // 10}", values)
    (tmp_path / "values").mkdir()
    (tmp_path / "values" / "mimir.yaml").write_text(small)
    (path := tmp_path / "s.yaml").write_text((EXAMPLES / "zone-rollout.yaml").read_text())
    result = run_file(path, seed=1)
    assert result.passed
    assert result.ring_write_outage_s > 0  # On the side of the zone that was cut off.
    text = " ".join(result.summary)
    assert re.search(r"ring heartbeats \(.*the ingesters \d.*% push/pulls", text)
    assert "in 30 days for all 19 together" in text


@pytest.mark.slow
def test_zone_that_is_cut_off_is_named_and_the_others_keep_their_quorum(tmp_path):
    text = (INPUTS / "zone-cut-off.yaml").read_text()
    text = text.replace("operator-values.yaml", str(INPUTS / "operator-values.yaml"))
    text = text.replace("duration: 3m", "duration: 15m")
    text = text.replace("expect:", "expect:\n  - ring-quorum: {seen-by: [zone-a, zone-b]}")
    (path := tmp_path / "s.yaml").write_text(text)
    result = run_file(path, seed=1)
    assert outcomes(result) == ["passed", "failed"]
    assert "on 14 nodes in zone-c" in result.checks[1].measured


def test_alertmanager_has_a_new_name_at_a_new_address():
    steps = "kill: node-3", "after: 2s, restart: {target: node-3, address: new}, id: back"
    check = "converged: true, within: 20s, of: back"
    assert run("product: alertmanager, nodes: 3", *steps, expect=[check]).passed


def test_alertmanager_with_a_peer_name_keeps_it(tmp_path):
    (path := tmp_path / "args.yaml").write_text("args: [--cluster.peer-name=$(POD_NAME)]")
    config = read_configuration(path, product_named("alertmanager"))
    assert (config.settings, config.unsimulated) == ({"randomize_node_name": False}, {})
    assert config.product.render(config.settings) == "--cluster.peer-name=$(POD_NAME)\n"


@pytest.mark.parametrize("seed", range(1, 6))
def test_alertmanager_retries_every_failed_peer(seed):
    step = "partition: {side: node-3, for: 75s}, id: cut"
    check = "converged: true, within: 20s, of: cut"
    assert run("product: alertmanager, nodes: 6", step, expect=[check], seed=seed).passed


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        ("memberlist: {future_setting: 1}", ["unknown", "unknown"]),
        ("ingester: {lifecycler: {future_setting: 1}}", ["passed", "unknown"]),
        ("distributor: {extend_writes: false}", ["passed", "unknown"]),
        ("memberlist: {leave_timeout: 1s}", ["passed", "passed"]),  # No node leaves.
        ("memberlist: {bind_port: 7000, max_join_retries: 10}", ["passed", "passed"]),
        ("querier: {future_setting: 1}", ["passed", "passed"]),
    ],
)
def test_unknown_key_withholds_only_the_checks_that_it_could_change(key, expected, tmp_path):
    result = run_with(tmp_path, key, "product: loki", "converged", "ring-quorum")
    assert outcomes(result) == expected
    if "unknown" in expected:
        assert re.search(r"(future_setting|extend_writes)` is not", result.checks[1].measured)
        assert run_with(tmp_path, key, "product: loki, unsimulated: {}", "ring-quorum").passed


@pytest.mark.parametrize(
    ("product", "text"),
    [("consul", "raft_future = 1"), ("nomad", "server { raft_snapshot_threshold = 1 }")],
)
def test_unknown_raft_key_matters_only_with_servers(product, text, tmp_path):
    for servers, outcome in ((", servers: 3", "unknown"), ("", "passed")):
        result = run_with(tmp_path, text, f"product: {product}{servers}", "converged")
        assert result.outcome == outcome


@pytest.mark.parametrize(
    ("cluster", "text"),
    [
        ("product: consul, version: 1.7.3", "compared with real Consul 1.7.3"),
        ("product: mimir", "compared with real Mimir 3.2.8"),
        ("product: metallb", "source code"),
    ],
)
def test_result_says_what_backs_it(cluster, text):
    assert text in run(f"{cluster}, nodes: 3", more="duration: 1s").backing
