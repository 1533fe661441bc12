"""Every test belongs to one stage, and `.ci/run full` runs every stage."""

import re
import shutil
import subprocess

import pytest

from tests.stages import STAGE_PATHS
from tests.test_docs import ROOT, tracked

pytest_plugins = ["pytester"]

EXAMPLE_TESTS = {
    "examples/cache/test_cache.py",  # run by tests/cli/test_app_files.py
    "examples/shop/test_shop.py",  # run by tests/apps/test_explore.py
    "examples/watcher/test_watcher.py",  # run by tests/testing/test_watcher_example.py
    "scenarios/test_random_faults.py",  # run by tests/scripting/test_exports.py
}
STUBS = """
for name in begin_venv install_for wait_for_image end_engine check_compiled_core; do
  eval "$name() { :; }"
done
make() { echo "make $1"; [ "$1" != "$BROKEN" ]; echo "made $1"; }
make_bare_machine() { :; }
on_bare_machine() { "$@"; }
id() { echo 0; }
"""


@pytest.fixture
def run_ci(tmp_path, monkeypatch):
    """Run a copy of `.ci/run` that installs nothing, and only prints its make targets."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    for part in tmp_path.glob(".ci/*.sh"):
        part.write_text(part.read_text() + STUBS)
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / ".venv/bin/swimnomad").symlink_to(shutil.which("true"))

    def run(*words, broken=""):
        monkeypatch.setenv("BROKEN", broken)
        return subprocess.run([tmp_path / ".ci/run", *words], capture_output=True, text=True)

    return run


def pytest_stages(done):
    """Return the stages that the real Makefile runs for the targets that CI has made."""
    assert done.returncode == 0, done.stdout + done.stderr
    targets = re.findall(r"^made (.+)", done.stdout, re.M)
    # Reading the Makefile can delete a stamp in VENV.
    command = ["make", "--dry-run", "VENV=build/unused", *targets]
    recipes = subprocess.check_output(command, cwd=ROOT, text=True)
    return sorted(re.findall(r"--stage=(\S+)", recipes))


def test_full_run_has_every_stage(run_ci):
    assert pytest_stages(run_ci("full")) == sorted(STAGE_PATHS)


def test_make_targets_in_the_readme_run_in_ci(run_ci):
    targets = set(re.findall(r"(?:^|`)make ([\w-]+)", (ROOT / "README.md").read_text(), re.M))
    in_ci = set(re.findall(r"^made (.+)", run_ci("full").stdout, re.M))
    assert {"demo", "test"} <= targets <= in_ci | {"docs"}  # `make check` includes the docs.


def test_short_run_has_no_stage_with_long_or_real_clock_tests(run_ci):
    assert pytest_stages(run_ci()) == ["compose", "integration", "quick", "slow", "smoke"]


@pytest.mark.parametrize(("stage", "target"), [("smoke", "test-smoke"), ("check", "check")])
def test_failed_stage_fails_the_run_and_appears_in_the_table(run_ci, stage, target):
    done = run_ci(broken=target)
    table = done.stdout.partition("== summary")[2]
    assert done.returncode == 1
    assert re.findall(r"^(.+?) +FAILED +\d+$", table, re.M) == [stage, "short run"]
    assert re.search(r"^compose +passed +\d+$", table, re.M)


def test_no_test_is_in_a_file_that_pytest_does_not_collect():
    uncollected = {
        str(path.relative_to(ROOT))
        for path in tracked("*.py", ":!swimnomad")
        if not (path.is_relative_to(ROOT / "tests") and path.name.startswith("test_"))
        and re.search(r"^(async )?def test_", path.read_text(), re.M)
    }
    assert uncollected == EXAMPLE_TESTS


@pytest.fixture
def run_marked(pytester, monkeypatch):
    """Run one test with some markers in a stage, and return the outcomes."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makeini("[pytest]\naddopts = -m 'not containers' -W ignore -p no:unraisableexception")

    def run(file, markers, stage):
        decorators = "".join(f"@pytest.mark.{marker}\n" for marker in markers.split())
        pytester.makepyfile(**{f"tests/{file}": f"import pytest\n{decorators}def test_it(): pass"})
        return pytester.runpytest_inprocess("-p", "tests.stages", f"--stage={stage}")

    return run


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "markers", "stage"),
    [
        ("sim/test_a", "", "quick"),
        ("new/test_a", "", "integration"),
        ("sim/test_a", "slow", "slow"),
        ("sim/test_a", "slow real_clock", "real-time"),
        ("sim/test_a", "slow long", "long"),
        ("interop/test_a", "needs smoke", "smoke"),
        ("containers/test_a", "containers smoke", "compose"),
        ("containers/test_attach_a", "containers", "attach"),
    ],
)
def test_exactly_one_stage_runs_a_test(run_marked, file, markers, stage):
    outcomes = {name: run_marked(file, markers, name).parseoutcomes() for name in STAGE_PATHS}
    assert [name for name in outcomes if "passed" in outcomes[name]] == [stage]


@pytest.mark.parametrize("markers", ["containers", "smoke real_clock"])
def test_test_without_a_stage_fails(run_marked, markers):
    result = run_marked("interop/test_a", markers, "integration")
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines("*test_it belongs to no stage of CI*")
