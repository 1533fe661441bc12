"""A test with a missing requirement is skipped with the reason, or fails under `--stage`."""

import pytest

from tests.needs import why_missing

pytest_plugins = ["pytester"]

TESTS = """
import pytest

@pytest.mark.needs("serf", "curl")
def test_with_programs():
    pass

def test_without():
    pass
"""


@pytest.fixture
def run(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch):
    """Run both tests with only `curl` on PATH."""
    (pytester.path / "curl").touch(mode=0o755)
    monkeypatch.setenv("PATH", str(pytester.path))
    pytester.makeini("[pytest]\nmarkers = needs: what a test needs")
    pytester.makepyfile(**{"tests/sim/test_needing": TESTS})
    why_missing.cache_clear()
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    # The last option avoids slow GC passes.
    options = ("-rs", "-p", "tests.needs", "-p", "tests.stages", "-p", "no:unraisableexception")
    yield lambda *words: pytester.runpytest_inprocess(*options, *words)
    why_missing.cache_clear()


def test_skip_reason_includes_the_missing_requirement(run) -> None:
    result = run()
    result.assert_outcomes(passed=1, skipped=1)
    result.stdout.fnmatch_lines("*the program serf is missing: install the Debian package serf")


def test_quick_skips_tests_with_requirements(run) -> None:
    result = run("--stage=quick", "-k", "test_with_programs")
    result.assert_outcomes(skipped=1, deselected=1)
    result.stdout.fnmatch_lines("*needs *: run `make test-real-time`")


def test_missing_requirement_fails_in_its_stage(run) -> None:
    result = run("--stage=real-time")
    result.assert_outcomes(errors=1, deselected=1)
    result.stdout.fnmatch_lines("*the program serf is missing: install the Debian package serf")
