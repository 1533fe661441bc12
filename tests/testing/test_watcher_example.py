"""The suite in examples/watcher passes, and each of its tests finds the bug that it is for."""

import shutil
import subprocess
import sys

import pytest

from tests.test_docs import ROOT

pytestmark = pytest.mark.slow

EXAMPLE = ROOT / "examples" / "watcher"
TOO_FEW = 'statuses.count("alive") < self._wanted'
BUGS = {
    # This one works on a cluster that keeps failed servers, and never pages on Nomad.
    "crash": (TOO_FEW, '"failed" in statuses'),
    "leave": (TOO_FEW, 'set(statuses) != {"alive"}'),
    "flapping": ("self._since, self._has_paged = None, False", "self._has_paged = False"),
    "partition": (
        'if not client.get("/v1/status/leader?stale"',
        'if None is client.get("/v1/status/leader?stale"',
    ),
    "slow": ("TIMEOUT = 2.0", "TIMEOUT = 0.5"),
    "hanging": ("TIMEOUT = 2.0", "TIMEOUT = None"),
    "failing": ("                continue", "                break"),
}


def run_suite(directory, *options):
    command = [sys.executable, "-m", "pytest", "-q", "--disable-plugin-autoload", *options]
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True)
    return done.stdout + done.stderr


@pytest.fixture
def example(tmp_path):
    return shutil.copytree(EXAMPLE, tmp_path / "watcher", ignore=shutil.ignore_patterns("__*"))


def test_suite_passes(example):
    assert f"{len(BUGS)} passed" in run_suite(example)


@pytest.mark.parametrize("bug", BUGS)
def test_suite_finds_the_bug(example, bug):
    right, wrong = BUGS[bug]
    source = (example / "watcher.py").read_text()
    assert source.count(right) == 1
    (example / "watcher.py").write_text(source.replace(right, wrong))
    output = run_suite(example, "-k", bug)
    assert "1 failed" in output
    assert "E       AssertionError" in output


def test_first_bug_stays_hidden_without_the_cleanup_of_nomad(example):
    for name, (right, wrong) in {
        "watcher.py": BUGS["crash"],
        "conftest.py": ("raft=True", "raft=True, cleanup=False"),
    }.items():
        (example / name).write_text((example / name).read_text().replace(right, wrong))
    assert "1 passed" in run_suite(example, "-k", "crash")
