"""Scenarios that specify a product or a product configuration file."""

import json
import re
from pathlib import Path
from statistics import median

import jsonschema
import pytest
import yaml

from swimnomad.errors import ConfigError, UsageError
from swimnomad.products.catalog import PRODUCTS, product_named
from swimnomad.scenario.files.loader import check_scenario, load_scenario, load_text
from swimnomad.scenario.files.schema import schema_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.settings import parse_setting

INPUTS = Path(__file__).parent / "inputs"
CRASH = (
    "steps: [{at: 10s, kill: node-3, id: crash}]\nexpect: [{detected: , within: 3m, of: crash}]\n"
)


def load(cluster, rest=CRASH, on="sim"):
    return load_text(f"cluster: {{start: converged, {cluster}}}\n{rest}", on)


def load_file(directory, cluster, on="sim"):
    path = directory / "crash.yaml"
    path.write_text(f"cluster: {{nodes: 10, start: converged, {cluster}}}\n{CRASH}")
    return load_scenario(path, on)


def detection(scenario):
    """Return the median time until the last peer marks the node failed."""
    runs = (run_scenario(scenario, seed, NO_JOURNAL) for seed in range(1, 10))
    return median(run.detection.max_s for run in runs)


@pytest.mark.slow
def test_tempo_detection_time_follows_its_fixed_timings(tmp_path):
    assert detection(load_scenario(INPUTS / "by-names.yaml")) == pytest.approx(6.4, abs=0.5)
    assert detection(load_scenario(INPUTS / "as-it-is.yaml")) == pytest.approx(28.7, abs=1)
    tempo = load_file(tmp_path, f"config: {INPUTS / 'tempo.yaml'}")
    assert detection(tempo) == pytest.approx(29, abs=2)
    assert run_scenario(tempo, options=RunOptions(on="model")).detection.max_s == pytest.approx(
        29, abs=8
    )


@pytest.mark.parametrize("product", PRODUCTS, ids=lambda one: one.name)
def test_every_product_runs_and_round_trips(product):
    scenario = load(f"nodes: 3, product: {product.name}")
    assert scenario.cluster.compat == ("safe" if product.name == "swimnomad" else "upstream")
    assert scenario.cluster.profile == product.profile
    assert load_text(to_yaml(scenario)) == scenario
    assert not re.search("profile|compat|overrides", to_yaml(scenario))
    check_scenario(scenario, "model")
    assert run_scenario(scenario, options=NO_JOURNAL).passed


@pytest.mark.parametrize(
    ("cluster", "heals"),
    [
        ("product: consul", True),
        ("product: alertmanager", True),
        ("product: memberlist", False),
        ("product: loki", False),
        ("product: loki, overrides: {rejoin_interval: 1m}", True),
    ],
)
def test_long_partition_heals_only_with_a_reconnect_loop(cluster, heals):
    rest = "steps: [{partition: {side: [node-1, node-2], for: 3m}}]\nduration: 270s\n"
    scenario = load(f"nodes: 4, {cluster}", rest + "expect: [converged]")
    assert run_scenario(scenario, options=NO_JOURNAL).passed == heals


def test_overrides_accept_product_and_generic_names():
    ours = load("product: Loki, overrides: {retransmit_mult: 2, tcp_timeout: 5s}")
    assert ours == load("overrides: {retransmit_factor: 2, stream_timeout: 5s}, product: Loki")
    built = ScenarioCluster(product="loki", overrides={"retransmit_factor": 2})
    assert built.settings.items() >= {"retransmit_mult": 2, "probe_interval": 5.0}.items()


def test_explicit_keys_override_product_defaults():
    scenario = load("product: serf, profile: local, compat: safe")
    assert (scenario.cluster.profile, scenario.cluster.compat) == ("local", "safe")
    assert load_text(to_yaml(scenario)) == scenario
    assert load("product: nomad, profile: nomad").cluster.profile == "nomad"


@pytest.mark.parametrize(
    ("cluster", "message"),
    [
        ("product: counsul", "cluster.product: unknown product 'counsul'"),
        ("product: counsul", "did you mean 'consul'?"),
        (
            "product: nomad, overrides: {probe_interval: 1s}",
            "Nomad has no setting 'probe_interval'",
        ),
        ("product: alertmanager, overrides: {suspicion_mult: 6}", "no setting 'suspicion_mult'"),
        ("product: consul, overrides: {probe_intervall: 1s}", "did you mean 'probe_interval'?"),
        ("product: loki, overrides: {tcp_timeout: 1s, stream_timeout: 1s}", "already set"),
        ("product: consul, profile: local", "Consul has no profile 'local'; expected lan"),
        ("product: consul, scale: 0.1", "cluster.scale: Consul cannot scale"),
        ("overrides: {retransmit_factor: 2}", "unknown setting"),
        ("config: consul.hcl", "the scenario is not in a file"),
    ],
)
def test_unsupported_product_setting_is_named_in_the_error(cluster, message):
    with pytest.raises(ConfigError, match=re.escape(message)):
        load(cluster)


def test_cluster_built_in_python_is_validated():
    cluster = ScenarioCluster(product="tempo", overrides={"suspicion_mult": 6})
    with pytest.raises(ConfigError, match="Tempo has no setting 'suspicion_mult'"):
        check_scenario(Scenario("built", "", cluster, NetworkSpec(), steps=(), expect=()))
    with pytest.raises(UsageError, match="did you mean 'alertmanager'"):
        product_named("alert manager")


@pytest.mark.slow
def test_overrides_apply_on_top_of_a_configuration_file(tmp_path):
    (tmp_path / "a.hcl").write_text('gossip_wan { gossip_nodes = 5, probe_interval = "9s" }')
    scenario = load_file(tmp_path, "config: a.hcl, overrides: {gossip_nodes: 6}")
    overrides = {"gossip_nodes": 6, "probe_interval": 9.0}
    expected = ScenarioCluster(10, product="consul-wan", overrides=overrides, start="converged")
    assert scenario.cluster == expected
    assert load_text(to_yaml(scenario)) == scenario
    jsonschema.validate(
        yaml.safe_load((tmp_path / "crash.yaml").read_text()), json.loads(schema_text())
    )


def test_config_file_error_includes_both_file_names(tmp_path):
    (tmp_path / "a.hcl").write_text("\ngossip_lan { gossip_nodes = 5 }")
    with pytest.raises(
        ConfigError, match=r"crash\.yaml:1: cluster\.config: .*a\.hcl:2: Nomad has no"
    ):
        load_file(tmp_path, "product: nomad, config: a.hcl")


def test_summary_reports_product_and_use_of_its_defaults(tmp_path):
    (tmp_path / "a.hcl").write_text('datacenter = "dc1"')
    summary = run_scenario(load_file(tmp_path, "config: a.hcl")).notes[0]
    assert summary.startswith("Ran Consul (default settings) on 10 nodes; ")
    summary = run_scenario(load_file(tmp_path, f"config: {INPUTS / 'consul.hcl'}")).notes[0]
    changed = "gossip_interval = 400ms, probe_interval = 2s, probe_timeout = 1s, suspicion_mult = 6"
    assert summary.startswith(f"Ran Consul ({changed}) on 10 nodes; ")


def test_product_sweep_overrides_the_scenario_profile(tmp_path):
    load_file(tmp_path, "profile: local, scale: 0.5")
    grid = Grid(tmp_path / "crash.yaml", [parse_setting("cluster.product=consul,nomad")])
    clusters = [grid.scenario(values).cluster for values in grid]
    assert [(one.profile, one.scale) for one in clusters] == [("lan", 1), ("wan", 1)]


def test_sweep_finds_config_files_in_the_working_directory(tmp_path, monkeypatch):
    load_file(tmp_path, "profile: local")
    monkeypatch.chdir(INPUTS)
    grid = Grid(tmp_path / "crash.yaml", [parse_setting("cluster.config=consul.hcl,tempo.yaml")])
    assert [grid.scenario(values).cluster.product for values in grid] == ["consul", "tempo"]


@pytest.mark.parametrize(
    "step", ["event: deploy", "query: load", "force-leave: node-1", "prune: node-1", "key-rotate: "]
)
def test_serf_only_steps_are_rejected_for_other_products(step):
    steps = f"steps: [{{{step}}}]"
    load("product: consul, encrypt: true", steps)
    word = step.partition(":")[0]
    with pytest.raises(ConfigError, match=f"{word} requires Serf, which Tempo does not use"):
        load("product: tempo, encrypt: true", steps)


def test_config_file_notes_are_logged_once(tmp_path, caplog, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "consul.hcl").write_text("server = true")
    for _ in range(2):
        load_file(tmp_path, "config: ~/consul.hcl")
    (note,) = caplog.messages
    assert note.endswith("consul.hcl has no gossip settings, so the defaults of Consul apply.")
