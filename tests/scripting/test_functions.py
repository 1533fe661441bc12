"""`sweep`, `tune` and `diagnose` as functions."""

import pytest

import swimnomad
from swimnomad.cli import main
from swimnomad.errors import UsageError
from swimnomad.tools.tune.search import Effort


def crash(nodes, seed):
    sim = swimnomad.Simulation(nodes, start="converged", seed=seed)
    sim.kill("node-1")
    sim.run(10)
    return sim


def test_sweep_repeats_a_simulation_and_returns_the_values_as_given(tmp_path):
    settings = {"cluster.nodes": [3, 4], "network.latency": [{"uniform": ("1ms", "1ms")}]}
    found = swimnomad.sweep(crash(3, 1), settings, seeds=range(5, 7), cache_dir=tmp_path)
    assert [(row["cluster.nodes"], row["runs"]) for row in found.summary] == [(3, 2), (4, 2)]
    assert found.runs[0]["network.latency"] == {"uniform": ("1ms", "1ms")}
    last = swimnomad.sweep(crash(3, 1), {"cluster.nodes": [4]}, seeds=range(6, 7)).runs[0]
    assert last["detection_p99_s"] == crash(4, 6).result().detection.p99_s
    assert "a crash was detected after" in found.conclusion[0]


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"scenario": "kill-on"}, UsageError, "did you mean 'kill-one'"),
        ({"settings": {"nodes": [3]}}, UsageError, "^nodes: .*did you mean 'cluster.nodes'"),
        ({"settings": {"cluster.nodes": ["x"]}}, UsageError, "^cluster.nodes: expected a number"),
        ({"settings": {"network.loss": "1%"}}, TypeError, "expected a list"),
        ({"settings": {"network.loss": []}}, UsageError, "at least one value"),
        ({"settings": {"cluster.nodes": [3, "3"]}}, UsageError, "duplicate"),
        ({"settings": {}}, UsageError, "at least one key"),
        ({"seeds": 0}, UsageError, "seeds"),
        ({"seeds": range(1, 9, 2)}, UsageError, "a range with step 1"),
        ({"jobs": 0}, UsageError, "jobs"),
    ],
)
def test_sweep_rejects_invalid_arguments(arguments, error, message):
    with pytest.raises(error, match=message):
        swimnomad.sweep(**{"scenario": "kill-one", "settings": {"cluster.nodes": [4]}, **arguments})


def test_diagnose_reads_simulation_logs_from_memory_and_files(tmp_path):
    sim = swimnomad.Simulation(4, product="serf", start="converged")
    sim.block("node-2", transport="udp", after=5)
    sim.run(30)
    for node, text in sim.logs().items():
        (tmp_path / f"{node}.log").write_text(text)
    for logs in (sim.logs(), tmp_path):
        finding = swimnomad.diagnose(logs).findings[0]
        assert (finding.cause, finding.nodes[0][:6]) == ("udp-blocked", "node-2")


@pytest.mark.slow
def test_tune_function_matches_the_command(tmp_path, monkeypatch):
    effort = Effort(candidates=40, crashes=4, first_trials=2, trials=2, survival_trials=1)
    monkeypatch.setattr(Effort, "of", lambda targets: effort)
    config = tmp_path / "consul #1.hcl"
    config.write_text('gossip_lan {\n  probe_interval = "3s"\n}\n')
    advice = swimnomad.tune(current=config, members=3, latency=0.001, detect_within=10)
    assert (advice.keep, advice.recommended.unmet) == (False, ())
    assert "gossip_lan" in advice.configuration
    words = "--members 3 --latency 1ms --detect-within 10s --jobs 1".split()  # noqa: SIM905
    words += ["--cache-dir", str(tmp_path), "--json", str(tmp_path / "advice.json")]
    assert main(["tune", "--current", str(config), *words]) == 0
    assert (tmp_path / "advice.json").read_bytes().strip() == advice.to_json()


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"product": "konsul"}, "^product: .*did you mean 'consul'"),
        ({"members": 2}, "^members: expected 3 to"),
        ({"detect_within": "soon"}, "^detect_within: expected a duration"),
        ({"false_positives": "1/fortnight"}, "^false_positives: expected a rate"),
        ({"network": {"los": "1%"}}, "did you mean 'loss'"),
        ({"time_limit": 0}, "^time_limit"),
        ({"on": "live"}, "^on: expected"),
    ],
)
def test_tune_rejects_invalid_arguments(arguments, message):
    with pytest.raises(UsageError, match=message):
        swimnomad.tune(**{"product": "consul", "members": 5, **arguments})
