"""`run`, `sweep` and `tune` with the model."""

import re
import statistics
from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import PoolLine
from swimnomad.tools.sweep.grid import choose_grid
from swimnomad.tools.sweep.settings import parse_setting
from swimnomad.tools.tune.causes import FalsePositiveCause, stall_causes
from swimnomad.tools.tune.simulation import run_trial
from swimnomad.tools.tune.targets import read_targets
from swimnomad.tools.tune.trials import Trials, choose_simulator
from swimnomad.tools.tune.tuning import find_settings
from tests.cli.cli_support import CommandLine
from tests.tools.tune.formula_engine import FormulaEngine

TEXT = """\
cluster: {nodes: 20000, start: converged}
steps: [kill: node-1]
expect: {detected: , within: 600s}
"""
SWEEP = ("sweep", "large.yaml", "--seeds", "1..1", "--jobs", "1", "--json", "-", "--set")


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path) -> CommandLine:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.chdir(tmp_path)
    Path("large.yaml").write_text(TEXT)
    return CommandLine(capsys, monkeypatch)


@pytest.mark.slow
def test_same_seed_gives_same_result_in_another_process(swimnomad) -> None:
    words = ("run", "kill-one", "--on", "model", "--json", "-")
    alone = swimnomad(*words, "--seed", "2").json()
    _, among = swimnomad(*words, "--seeds", "1..2", "--jobs", "2").json()
    assert alone["backend"] == "model"
    assert alone | {"wall_seconds": 0} == among | {"wall_seconds": 0}


@pytest.mark.parametrize("flag", [("--journal", "file"), ("--narrate",)])
def test_flags_requiring_events_are_rejected(swimnomad, flag) -> None:
    done = swimnomad("run", "large.yaml", "--on", "model", *flag)
    assert done.status == 2
    assert f"{flag[0]} is not supported by the model backend" in done.err


def test_exact_simulator_suggests_model_for_large_cluster(swimnomad) -> None:
    assert "--on model" in swimnomad("run", "large.yaml").err


@pytest.mark.slow
def test_large_sweep_uses_model_and_reports_it(swimnomad) -> None:
    done = swimnomad(*SWEEP, "cluster.nodes=10,1001", "--report", "pages")
    assert done.err.startswith("using the large-cluster model")
    assert done.json()["backend"] == "model"
    assert [one["passed"]["value"] for one in done.json()["combinations"]] == [1, 1]
    assert "large-cluster model" in Path("pages/index.html").read_text()
    pages = [page.read_text() for page in Path("pages").glob("**/report.html")]
    assert ["on the model, seed 1" in page for page in pages] == [True, True]


def test_long_run_on_sim_is_announced_and_names_the_model(swimnomad, monkeypatch) -> None:
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr("swimnomad.cli.simulate.runs.run_scenario", interrupt)
    monkeypatch.setattr("swimnomad.scenario.forecast.is_compiled", lambda: True)
    estimate, hint, *_ = swimnomad("run", "scale-in").err.splitlines()
    assert re.fullmatch(r"estimate: this run takes about [2-6] min", estimate)
    assert hint.startswith("hint: --on model would save most of the time")
    unsupported = swimnomad("run", "scale-in", "--set", "cluster.encrypt=true").err
    assert "estimate:" in unsupported
    assert "--on model" not in unsupported
    assert "estimate:" not in swimnomad("run", "kill-one").err


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (
            "cluster: {nodes: 200000, start: converged}\nsteps: [kill: random 30000]",
            r"steps: .* 30,000 of 200,000 nodes at once needs about 336\.\d GB",
        ),
        ("cluster: {nodes: 100000}\nduration: 1s", "cluster.start: .* Try `start: converged`"),
    ],
)
def test_storm_that_is_too_large_is_refused_with_its_memory(swimnomad, text, message) -> None:
    Path("storm.yaml").write_text(text)
    done = swimnomad("run", "storm.yaml", "--on", "model")
    assert done.status == 2
    assert re.search(message, " ".join(done.err.split()))


def test_report_charts_the_pool_and_can_be_drawn_again_from_its_record(swimnomad) -> None:
    Path("storm.yaml").write_text(
        "description: <b>x</b>\ncluster: {product: consul, nodes: 12, start: converged}\n"
        "steps: [{at: 1s, replace: {target: random 3, how: kill}}]\n"
        "expect: [{converged: , within: 40s}]"
    )
    with_report = swimnomad("run", "storm.yaml", "--on", "model", "--report", "out", "--json", "-")
    without = swimnomad("run", "storm.yaml", "--on", "model", "--json", "-")
    assert with_report.json() | {"wall_seconds": 0} == without.json() | {"wall_seconds": 0}
    page = Path("out/report.html").read_text()
    captions = re.findall("<figcaption>(.*?)</figcaption>", page)
    first_words = [caption.split()[0] for caption in captions]
    assert first_words == ["Messages", "Members", "Stale", "Traffic", "Peers", "Members", "Peers"]
    assert "&lt;b&gt;x&lt;/b&gt;" in page
    assert without.json()["headline"] in page
    (record,) = Path("out").glob("record*")
    samples = [line for line in read_record(record).lines if isinstance(line, PoolLine)]
    assert samples[0].statuses == {"alive": 12, "leaving": 0, "failed": 0, "left": 0}
    assert (samples[0].running, samples[0].failed_members, samples[0].most_peers) == (12, 0, 0)
    for sample in samples:  # The totals of the nodes' lists are counted independently.
        entries = sample.statuses["failed"] * sample.running
        assert sample.failed_members * sample.fewest_peers <= entries + 0.05 * sample.running
        assert sample.failed_members * sample.most_peers >= entries - 0.05 * sample.running
    assert max(sample.failed_members for sample in samples) == 3
    assert samples[0].stale == 0 < samples[2].stale < 1
    assert swimnomad("report", str(record), "--output", "again.html").status == 0
    assert Path("again.html").read_text() == page


def test_cache_is_separate_per_simulator(swimnomad) -> None:
    Path("large.yaml").write_text(TEXT.replace("20000", "5"))
    runs = [swimnomad(*SWEEP, "cluster.nodes=5", "--on", on) for on in ("model", "auto", "model")]
    assert [one.json()["backend"] for one in runs] == ["model", "sim", "model"]
    assert ["cached" in one.err for one in runs] == [False, False, True]


def test_sweep_uses_exact_simulator_if_model_lacks_a_feature(swimnomad) -> None:
    file, settings = Path("large.yaml"), [parse_setting("cluster.encrypt=false,true")]
    with pytest.raises(
        UsageError, match=r"(?s)cannot run on sim.*got 20000.*cannot run on model.*encrypt"
    ):
        choose_grid(file, settings, "auto")
    file.write_text(TEXT.replace("20000", "1001"))
    grid, line = choose_grid(file, settings, "auto")
    assert grid.on == "sim"
    assert "cluster.encrypt" in line


def targets_for(members, **more):
    return read_targets(None, {"members": str(members), "detect-within": "60s", **more})


@pytest.mark.long
def test_tune_runs_all_members_of_a_large_cluster() -> None:
    targets = targets_for(1100, loss="1%", stalls="{for: 6s, every: 1h, of: one}")
    trials, (stall,) = Trials(targets, targets.current), stall_causes(targets)
    wanted = [trials.crashes(1), trials.quiet(1)]
    wanted += [trials.survival("pause", seconds, 1) for seconds in (6.0, 20.0)]
    # A few seeds have a much smaller reserve, so the median needs this many.
    wanted += [trials.disturbance(stall, seed) for seed in range(1, 31)]
    assert {(one.on, one.scenario.cluster.nodes) for one in wanted} == {("model", 1100)}
    crashes, quiet, short, long, *stalled = map(run_trial, wanted)
    assert 13.2 < max(crashes.detections) < 25
    assert 300 < quiet.bandwidth < 2000
    assert 5 < statistics.median(one.reserve for one in stalled) < 12.2
    assert short.failure_events == 0 < long.failure_events
    assert trials.disturbance(FalsePositiveCause("suspicion", 1.0), 1).on == "sim"


@pytest.mark.parametrize(("members", "backend"), [(1000, "sim"), (1001, "model")])
def test_tune_reports_use_of_model(members, backend) -> None:
    advice = find_settings(targets_for(members), FormulaEngine())
    assert advice.backend == backend
    assert ("large-cluster model" in " ".join(advice.notes)) == (backend == "model")


def test_tune_allows_bursts_on_model_and_rejects_large_cluster_on_sim() -> None:
    assert choose_simulator(targets_for(5000, network="three-regions"), "auto") == "model"
    with pytest.raises(UsageError, match=r"--on sim: expected at most [0-9]+ members, got 5000"):
        choose_simulator(targets_for(5000), "sim")
