"""Mimir, Weaviate, MetalLB and Helm chart defaults match the upstream sources."""

import json
import re
from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.products.catalog import PRODUCTS, product_named
from swimnomad.products.configuration.settings import read_configuration
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_file, run_scenario

INPUTS = Path(__file__).parent / "inputs"
METALLB = json.loads((INPUTS / "metallb-settings" / "config.json").read_text())


def read(tmp_path, name, text):
    (tmp_path / name).write_text(text)
    return read_configuration(tmp_path / name)


def run_edited(name, old, new, on="sim", seed=1):
    scenario = load_text((INPUTS / name).read_text().replace(old, new), on)
    return run_scenario(scenario, seed, RunOptions(on=on, has_journal=False))


@pytest.mark.parametrize(
    ("on", "product", "connects"),
    [
        ("sim", "mimir", False),
        ("model", "mimir", False),
        ("model", "loki, overrides: {max_concurrent_writes: 100}", True),
        ("sim", "mimir, overrides: {packet_dial_timeout: 2s}", True),
    ],
)
def test_rtt_of_520_ms_exceeds_mimir_dial_timeout(on, product, connects):
    # Even if no connection succeeds in time, one run in five refutes all its suspicions.
    results = (run_edited("mimir-timeouts/slow.yaml", "mimir", product, on, n) for n in (1, 2, 3))
    assert all(result.false_positives == 0 for result in results) == connects


def test_mimir_has_close_calls_under_10_percent_loss():
    assert run_edited("mimir-timeouts/lossy.yaml", "10m", "2m").close_calls > 50


def test_mimir_rollout_summary_starts_with_the_outcome():
    text = find_scenario("mimir-rollout").read_text()
    smaller = load_text(text.replace("nodes: 60", "nodes: 12").replace("batch: 15", "batch: 3"))
    result = run_scenario(smaller, options=NO_JOURNAL)
    assert result.headline.startswith("No node was marked failed; membership converged")
    assert result.facts == {"Membership": "all peers have removed all 12 replaced members"}
    assert "Mimir (default settings) on 12 nodes" in result.notes[0]


def test_weaviate_rejoins_after_a_long_partition():
    result = run_file(INPUTS / "weaviate-rejoin" / "scenario.yaml")
    assert result.passed
    assert any("RAFT_BOOTSTRAP_EXPECT" in note for note in result.notes)


@pytest.mark.parametrize(("profile", "rejoin", "timeout"), [("lan", 30, 50), ("wan", 60, 150)])
def test_weaviate_timings_follow_its_profile(profile, rejoin, timeout):
    text = f"cluster: {{product: weaviate, profile: {profile}}}\nexpect: [converged]"
    settings = load_text(text).cluster.settings
    assert (settings["reconnect_interval"], settings["tcp_timeout"]) == (rejoin, timeout)


def test_metallb_accepts_overrides():
    result = run_file(INPUTS / "metallb-settings" / "scenario.yaml")
    assert result.passed
    assert result.detection.p50_s > 8


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("config.json", json.dumps(METALLB)),
        ("map.yaml", f"kind: ConfigMap\ndata:\n  config.json: |\n    {json.dumps(METALLB)}\n"),
    ],
    ids=["file", "ConfigMap"],
)
def test_metallb_config_is_parsed_and_rendered_with_all_fields(tmp_path, name, text):
    found = read(tmp_path, name, text)
    defaults = found.product.values()
    changed = {name: value for name, value in found.settings.items() if value != defaults[name]}
    assert changed == {"suspicion_mult": 8, "probe_timeout": 1.0, "probe_interval": 2.0}
    assert json.loads(found.product.render(changed)) == METALLB


def test_metallb_has_no_defaults_for_missing_fields(tmp_path):
    def without(field):
        fields = {name: value for name, value in METALLB.items() if name != field}
        return read(tmp_path, "config.json", json.dumps(fields))

    assert without("IndirectChecks").settings["indirect_checks"] == 0
    assert "missing IndirectChecks as 0" in without("IndirectChecks").notes[0]
    assert without("DisableTcpPings").settings["stream_pings"] is True
    with pytest.raises(UsageError, match="MetalLB does not start without ProbeTimeout"):
        without("ProbeTimeout")


def test_loki_helm_chart_pool_rejoins():
    assert run_file(INPUTS / "helm-defaults" / "scenario.yaml").passed


@pytest.mark.parametrize(
    ("text", "product", "settings"),
    [
        ("loki: {auth_enabled: false}", "loki", {"reconnect_interval": 90}),
        ("loki: {extraMemberlistConfig: {rejoin_interval: 0s}}", "loki", {"reconnect_interval": 0}),
        ("loki: {memberlistConfig: {join_members: [a]}}", "loki", {}),
        ("kind: Deployment\nspec: {replicas: 3, image: grafana/loki}", "loki", {}),
        (
            "mimir: {structuredConfig: {limits: {ingestion_rate: 1}}}",
            "mimir",
            {"heartbeat_period": 120, "heartbeat_timeout": 600, "ingest_storage": True}
            | {"compression": False, "num_tokens": 512, "tokens_file_path": "tokens"}
            | {"unregister_on_shutdown": False, "zone_awareness_enabled": True},
        ),
        ("mimir:\n  config: |\n    memberlist: {join_members: [a]}\n", "mimir", {}),
        ("blocks_storage: {backend: s3}", "mimir", {}),
        (
            "traces: {otlp: {http: {enabled: true}}}\ningester: {replicas: 3}",
            "tempo",
            {"tcp_timeout": 10, "packet_dial_timeout": 5}
            | {"replication_factor": 3, "tokens_file_path": "tokens"},
        ),
        ("tempo: {retention: 24h}", "tempo", {}),
    ],
)
def test_chart_defaults_apply_unless_overridden_by_the_file(tmp_path, text, product, settings):
    found = read(tmp_path, "production.yaml", text)
    assert (found.product, found.settings) == (product_named(product), settings)
    assert any("Helm chart" in note for note in found.notes) == bool(settings)


@pytest.mark.parametrize(
    ("cluster", "message"),
    [
        ("product: loki, overrides: {leave_timeout: 5s}", "setting of Loki, but it is not simul"),
        ("product: consul, overrides: {rpc_hold_timeout: 7s}", "but it is not simulated"),
        ("product: nomad, overrides: {max_trailing_logs: 3}", "but it is not simulated"),
        ("product: serf-library, overrides: {coordinates: true}", "but it is not simulated"),
        ("product: weaviate, overrides: {RAFT_TIMEOUTS_MULTIPLIER: 1}", "but it is not simulated"),
        ("product: metallb, overrides: {HandoffQueueDepth: 1}", "but it is not simulated"),
        ("product: metallb, overrides: {SuspicionMult: 8}", "is called suspicion_mult"),
        ("overrides: {max_concurrent_writes: 5}", "needs the product loki, mimir or tempo"),
    ],
)
def test_inapplicable_override_is_rejected_with_a_reason(cluster, message):
    with pytest.raises(UsageError, match=re.escape(message)):
        load_text(f"cluster: {{{cluster}}}\nexpect: [converged]")


def test_only_products_with_a_readable_api_have_an_http_port():
    ports = {one.name: one.hints.http_port for one in PRODUCTS if one.hints.http_port}
    assert ports == {
        "consul": 8500,
        "consul-wan": 8500,
        "nomad": 4646,
        "swimnomad": 4646,
        "dskit": 3100,
        "mimir": 8080,
        "tempo": 3200,
        "alertmanager": 9093,
    }
