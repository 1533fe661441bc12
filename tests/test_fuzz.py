"""Random searches have fixed seeds. `make fuzz` varies them, and its failures can be repeated."""

import os
import re
import shlex
import subprocess
import sys

import pytest

from tests.test_docs import ROOT

pytestmark = pytest.mark.slow

SEARCHES = """
import pytest
from hypothesis import Phase, given, settings, strategies as st

@pytest.mark.seeds(2, step=10)
def test_seeded(seed):
    assert seed in (0, 10), f"found {seed}"

@settings(phases=[Phase.generate])
@given(st.integers(0, 2**100))
def test_generated(number):
    assert number < 2**40 or number > 2**99, f"found {number}"

def test_other():
    raise AssertionError("not a search")
"""


@pytest.fixture
def run(tmp_path):
    (tmp_path / "test_searches.py").write_text(SEARCHES)
    environment = {
        **os.environ,
        "PYTHONPATH": str(ROOT),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTEST_ADDOPTS": "-p hypothesispytest -p tests.seeds",
    }

    def run(*command, status):
        done = subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=300
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout

    return run


def counterexample(output):
    return re.search(r"AssertionError: found (\d+)", output)[1]


def test_seeds_are_fixed_by_default(run):
    first, second = (run(sys.executable, "-m", "pytest", status=1) for _ in range(2))
    assert "2 failed, 2 passed" in first
    assert counterexample(first) == counterexample(second)


@pytest.mark.parametrize("test", ["test_seeded", "test_generated"])
def test_printed_command_repeats_the_failure(run, test):
    output = run(sys.executable, "-m", "tests.fuzz", "5m", "-k", test, status=1)
    command = re.search(r"to repeat a failure =+\n(.+)", output)[1]
    assert counterexample(run(*shlex.split(command), status=1)) == counterexample(output)


def test_fuzz_seed_changes_the_examples_of_hypothesis(run):
    command = (sys.executable, "-m", "pytest", "-k", "test_generated")
    first, second = (run(*command, f"--fuzz-seed={seed}", status=1) for seed in (1, 2))
    assert counterexample(first) != counterexample(second)


def test_no_search_starts_after_the_time_limit(run):
    output = run(sys.executable, "-m", "tests.fuzz", "1ms", status=0)
    assert "3 skipped, 1 deselected" in output
    assert output.count("== round") == 1
