import os
import re
import shutil
import subprocess
import sys
from math import pi, sin
from pathlib import Path

import pytest

from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.files.real_programs import without_programs
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario

SCENARIOS = Path(__file__).resolve().parents[3] / "scenarios"
FILES = [
    path for path in sorted(SCENARIOS.glob("*.yaml")) if "Backends: model" not in path.read_text()
]
SLOW = (
    *("churn", "detached-node", "detached-node-without-lifeguard", "flip-flop", "mass-prune"),
    *("leader-killed", "leader-cut-off", "one-lossy-node", "power-cuts", "rolling-restart-30"),
    *("zone-with-servers", "zone-loss", "zone-isolated", "encryption-rollout"),
    *("slow-leader-disk", "mimir-rollout", "clients-cut-off", "client-dies-in-failover"),
    *("encryption-step-skipped", "full-disk", "gc-pause", "intent-overflow", "junk-flood"),
    *("leader-frozen", "recorded-transitions", "two-clusters-labels"),
)
"""Scenarios that take more than a third of a second."""
CASES = [
    pytest.param(path, id=path.stem, marks=pytest.mark.slow if path.stem in SLOW else ())
    for path in FILES
]
UPSTREAM_BUGS = ("mass-restart", "prune-the-living", "stale-alive")
"""Scenarios that real memberlist or Serf would fail."""


def simulate(path: Path, seed: int = 1) -> Result:
    """Run a file on the simulator without a journal, which saves a quarter of the time."""
    return run_scenario(load_scenario(path), seed, NO_JOURNAL)


def changed(path: Path, directory: Path, old: str, new: str) -> Path:
    """Return a copy of a scenario file with one string replaced."""
    text = path.read_text()
    assert old in text
    copy = directory / path.name
    copy.write_text(text.replace(old, new, 1))
    return copy


def failure_message(path: Path, result: Result) -> str:
    """Return the failed checks and the command that reproduces the run."""
    failed = [
        f"{check.name}: expected {check.expected}; measured {check.measured}"
        for check in result.checks
        if not check.passed
    ]
    command = f"swimnomad run scenarios/{path.name} --on sim --seed {result.seed}"
    return "\n".join([*failed, f"repeat: {command}"])


@pytest.mark.parametrize("path", CASES)
def test_built_in_scenario_passes(path: Path) -> None:
    """region-19"""
    result = simulate(path)
    assert result.passed, failure_message(path, result)


@pytest.mark.slow
@pytest.mark.parametrize("path", sorted(SCENARIOS.glob("hosts/*.yaml")), ids=lambda path: path.stem)
def test_scenario_for_hosts_passes_on_simulated_nodes(path: Path) -> None:
    result = run_scenario(without_programs(load_scenario(path, "hosts")), 1, NO_JOURNAL)
    assert result.passed, result.checks


@pytest.mark.parametrize("name", UPSTREAM_BUGS)
def test_upstream_bug_scenario_fails_in_upstream_mode(name: str, tmp_path: Path) -> None:
    path = changed(
        SCENARIOS / f"{name}.yaml", tmp_path, "cluster:\n", "cluster:\n  compat: upstream\n"
    )
    assert not simulate(path).passed


@pytest.mark.slow
def test_leave_intents_are_lost_only_with_a_short_queue(tmp_path: Path) -> None:
    # Even with the short queue, about one run in twenty passes, because a push/pull repairs the
    # loss in time.
    def runs_that_lose(depth: int) -> int:
        path = changed(
            SCENARIOS / "intent-overflow.yaml", tmp_path, "as: [left, failed]", "as: [left]"
        )
        path = changed(path, tmp_path, "queue_depth_max: 1,", f"queue_depth_max: {depth},")
        return sum(not simulate(path, seed).passed for seed in range(1, 5))

    assert runs_that_lose(1) >= 3
    assert runs_that_lose(4096) == 0


def test_trace_matches_the_formula_in_its_header() -> None:
    text = (SCENARIOS / "traces" / "filling-buffer.txt").read_text()
    head = " ".join(line.strip("# ") for line in text.splitlines() if line.startswith("#"))
    formula = "0.02 + 3 * max(0, sin(2 * pi * (k + 50) / 500)) ** 25"
    assert f"delay k of 0 ... 499 is {formula}, to the millisecond" in head
    delays = [0.02 + 3 * max(0, sin(2 * pi * (k + 50) / 500)) ** 25 for k in range(500)]
    assert [line for line in text.splitlines() if "#" not in line] == [
        f"{one:.3f}" for one in delays
    ]


@pytest.mark.parametrize(("kind", "other"), [("shuffled", "trace"), ("trace", "shuffled")])
def test_delay_false_positives_depend_on_trace_order(kind: str, other: str, tmp_path: Path) -> None:
    """In trace order the delays cause a false positive; shuffled, they do not."""
    shutil.copytree(SCENARIOS / "traces", tmp_path / "traces")
    path = changed(SCENARIOS / "filling-buffer.yaml", tmp_path, f"{{{kind}: ", f"{{{other}: ")
    result = simulate(path)
    failed = [check.name for check in result.checks if not check.passed]
    assert failed[0] == ("false-positives" if other == "trace" else "step 4 (heal)")


def failed_checks(path: Path) -> list[str]:
    checks = simulate(path).checks
    return [f"{one.name}: {one.measured}" for one in checks if not one.passed]


def test_two_clusters_merge_without_labels(tmp_path: Path) -> None:
    path = SCENARIOS / "two-clusters-labels.yaml"
    path = changed(path, tmp_path, "  labels: {red: a-*, blue: b-*}\n", "")
    path = changed(path, tmp_path, ", label: blue", "")
    path = changed(path, tmp_path, "duration: 3m", "duration: 90s")
    failed = failed_checks(path)
    assert "a-1, a-2 list b-1 as alive" in failed[0]
    assert "b-1, b-2, b-3 list a-1, a-2 as alive" in failed[1]


def test_node_with_unchanged_label_stays_in_old_cluster(tmp_path: Path) -> None:
    path = changed(SCENARIOS / "two-clusters-labels.yaml", tmp_path, ", label: blue", "")
    path = changed(path, tmp_path, "duration: 3m", "duration: 90s")
    failed = failed_checks(path)
    assert any("a-3 lists a-1, a-2 as alive" in one for one in failed)
    assert any("b-1, b-2, b-3 do not list a-3" in one for one in failed)


def test_labels_prevent_the_cluster_merge(tmp_path: Path) -> None:
    path = SCENARIOS / "two-clusters-merge.yaml"
    labels = "cluster:\n  labels: {red: a-*, blue: b-*}\n"
    path = changed(path, tmp_path, "cluster:\n", labels)
    path = changed(path, tmp_path, "data: empty,", "data: empty, label: blue,")
    failed = failed_checks(path)
    assert "step 6 (event)" in failed[0]
    assert "a-1 does not list b-1" in failed[0]


def test_journal_is_deterministic_across_processes_and_hash_seeds() -> None:
    """The subprocess also verifies that a simulation does not load the heavy dependencies."""
    path = SCENARIOS / "query-across-partition.yaml"
    program = (
        "import sys, pathlib; from swimnomad.scenario.run import run_file;"
        "print(run_file(pathlib.Path(sys.argv[1]), seed=3).journal_sha256);"
        "assert not {'trio', 'httpx', 'rich'} & set(sys.modules), sorted(sys.modules)"
    )
    done = subprocess.run(
        [sys.executable, "-c", program, str(path)],
        env={**os.environ, "PYTHONHASHSEED": "31337"},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout.strip() == run_scenario(load_scenario(path), 3).journal_sha256


def test_seed_cited_in_rolling_restart_fails_the_status_check() -> None:
    path = SCENARIOS / "rolling-restart.yaml"
    named = re.search(r"\(seed (\d+) is one\)", path.read_text())
    assert named is not None
    failed = [check.name for check in simulate(path, int(named[1])).checks if not check.passed]
    assert failed == ["status"]


def test_convergence_bound_allows_for_discovery_by_push_pull() -> None:
    """With this seed, gossip misses a node that has just started."""
    result = simulate(SCENARIOS / "mass-restart.yaml", 22)
    assert result.passed, failure_message(SCENARIOS / "mass-restart.yaml", result)
