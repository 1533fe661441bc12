"""A test with a missing requirement is skipped with the reason, or fails under `--needed`."""

from __future__ import annotations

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
    pytester.makepyfile(TESTS)
    why_missing.cache_clear()
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    options = ("-rs", "-p", "tests.needs", "-p", "no:unraisableexception")  # avoids slow GC passes
    yield lambda *words: pytester.runpytest_inprocess(*options, *words)
    why_missing.cache_clear()


def test_skip_reason_includes_the_missing_requirement(run) -> None:
    result = run()
    result.assert_outcomes(passed=1, skipped=1)
    result.stdout.fnmatch_lines("*the program serf is missing: install the Debian package serf")


def test_quick_skips_tests_with_requirements(run) -> None:
    result = run("--quick", "-k", "test_with_programs")
    result.assert_outcomes(skipped=1, deselected=1)
    result.stdout.fnmatch_lines("*needs *: run `make test-needed`")


def test_missing_requirement_fails_with_needed_flag(run) -> None:
    result = run("--needed")
    result.assert_outcomes(errors=1, deselected=1)
    result.stdout.fnmatch_lines("*the program serf is missing: install the Debian package serf")


def test_slow_test_runs_unless_quick_is_given(run, pytester) -> None:
    pytester.makepyfile("import pytest\n@pytest.mark.needs('time')\ndef test_slow(): pass")
    run("-k", "test_slow").assert_outcomes(passed=1)
    skipped = run("--quick", "-k", "test_slow")
    skipped.assert_outcomes(skipped=1)
    skipped.stdout.fnmatch_lines("*needs time: run `make test-needed`")
    run("--needed", "-k", "test_slow").assert_outcomes(passed=1)
