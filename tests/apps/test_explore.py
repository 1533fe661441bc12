"""`explore` on the user's own code: no false alarm, and no pass without evidence."""

import re
import shlex
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from swimnomad.features.apps.isolation import CAN_ISOLATE
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.sim import expects_invariants
from swimnomad.tools.explore.search import schedule_of
from tests.apps.hash_seeds import ROOT
from tests.apps.support import scenario_file

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("workspace")]
needs_fork = pytest.mark.skipif(not CAN_ISOLATE, reason="runs are isolated with fork")
IDLE = """
    import asyncio
    async def main(name):
        await asyncio.Future()
"""
ROLES = """
    import asyncio
    async def main(name):
        await {"db": asyncio.Future, "api": asyncio.Future}[name]()
"""
ECHO = """
    import asyncio, contextlib
    async def echo(reader, writer):
        with contextlib.suppress(OSError):
            while line := await reader.readline():
                writer.write(line)
    async def main(name):
        if name == "server":
            await (await asyncio.start_server(echo, "0.0.0.0", 80)).serve_forever()
        await asyncio.sleep(0.1)
        echoes = 0
        while echoes < 10:
            try:
                reader, writer = await asyncio.wait_for(asyncio.open_connection("server", 80), 5)
                while echoes < 10:
                    writer.write(b"x\\n")
                    await asyncio.wait_for(reader.readexactly(2), 5)
                    echoes += 1
                    await asyncio.sleep(1)
            except (OSError, EOFError):
                await {on_error}
"""
RECOVERS = [{"finished": "client", "within": "1m"}]


@pytest.fixture
def explore(cli):
    def explore(source, *options, nodes=3, runs=30, **keys):
        Path("service.py").write_text(textwrap.dedent(source))
        path = scenario_file({"nodes": nodes, "app": "service:main"}, **keys)
        return cli("explore", str(path), "--allow-commands", f"--runs={runs}", "--jobs=1", *options)

    return explore


def injected(done):
    (line,) = re.findall(r"^injected: (.*)", done.out, re.MULTILINE)
    return {name: int(count) for name, count in map(str.split, line.split(", "))}


def repeat_command(done):
    return shlex.split(re.search(r"repeat: swimnomad (.*)", done.out)[1])


def test_no_run_ends_early_on_a_step_that_needs_a_member(explore):
    done = explore(IDLE)
    assert (done.status, done.out.splitlines()[-1]) == (0, "no violations found")
    assert "; 0 ended early" in done.out
    assert injected(done)["kill"] > 0
    assert injected(done).keys().isdisjoint({"event", "tags", "force-leave", "corrupt"})
    assert "not checked: that the application still works after a fault" in done.out


def test_search_of_an_app_spends_no_time_on_the_invariants_of_the_protocol():
    base = load_scenario(ROOT / "examples/cache/buggy.yaml")
    assert not expects_invariants(schedule_of(base, seed=1, number=1))


def test_node_without_a_role_starts_only_on_request(explore):
    assert explore(ROLES, nodes=["db", "api"]).status == 0
    done = explore(ROLES, "--include=start", "--first", nodes=["db", "api"])
    assert (done.status, "KeyError: 'extra-" in done.out) == (1, True)


@needs_fork
def test_imported_module_is_new_in_each_run(explore):
    Path("lease_store.py").write_text("holder = None")
    source = """
        import asyncio, lease_store
        started = []
        async def main(name):
            if name == "node-1" and not started:
                started.append(name)
                assert lease_store.holder is None, "state from an earlier run"
                lease_store.holder = name
            await asyncio.Future()
    """
    done = explore(source)
    assert (done.status, done.out.splitlines()[-1]) == (0, "no violations found")


def test_client_that_never_reconnects_is_found_and_replayed(explore, cli):
    source = ECHO.format(on_error="asyncio.Future()")
    done = explore(source, "--first", nodes=["server", "client"], expect=RECOVERS)
    assert done.status == 1
    assert "after the last fault, client is still running" in done.out
    assert "shrunk to 1 step" in done.out
    replay = cli(*repeat_command(done))
    assert (replay.status, "client is still running" in replay.out) == (1, True)


def test_client_that_reconnects_passes(explore):
    source = ECHO.format(on_error="asyncio.sleep(1)")
    done = explore(source, nodes=["server", "client"], expect=RECOVERS)
    assert (done.status, "the tests finish within" in done.out) == (0, True)
    assert "not checked" not in done.out


def test_failure_without_faults_is_named_as_such(explore):
    done = explore("import asyncio\nasync def main(name):\n    assert False", "--first")
    assert (done.status, "first without random faults" in done.out) == (1, True)


def test_outcome_is_unknown_if_the_runs_end_early(explore):
    done = explore(IDLE, runs=3, steps=[{"event": {"name": "deploy"}}])
    assert done.status == 1
    assert done.out.splitlines()[-1] == "outcome unknown: 3 of 3 runs ended early"
    assert "ended early, first at step 1" in done.out


def test_outcome_is_unknown_if_the_test_ends_before_any_fault(explore):
    source = "import asyncio\nasync def main(name):\n    pass"
    done = explore(source, runs=3, nodes=["client"], expect=RECOVERS)
    assert (done.status, done.out.splitlines()[-1]) == (1, "outcome unknown: no fault was injected")


def test_violation_that_does_not_repeat_is_not_reported_as_found(explore):
    source = """
        import asyncio, pathlib
        async def main(name):
            is_first, _ = not pathlib.Path("mark").exists(), pathlib.Path("mark").touch()
            assert not is_first, "only once"
            await asyncio.Future()
    """
    done = explore(source, runs=2)
    assert done.status == 1
    assert "not confirmed by a replay" in done.out
    assert done.out.splitlines()[-1].startswith("outcome unknown: a violation did not happen again")
    assert not Path("case-found.yaml").exists()


def test_excluded_fault_is_not_injected(explore):
    done = explore(IDLE, "--exclude=kill", runs=5)
    assert "kill" not in injected(done)
    assert re.search("not injected.*kill", done.out)


def test_unknown_fault_is_refused(explore):
    explore(IDLE, "--exclude=kil").assert_usage_error("'kil' is not a fault", "kill")


COUNTS_RUNS = """
    import asyncio, pathlib
    async def main(name):
        if name == "node-1":
            with pathlib.Path("runs").open("a") as runs:
                ticket = runs.write("x") and runs.tell()
            {use}
        await asyncio.Future()
"""


def test_log_text_that_differs_between_runs_is_only_a_warning(explore):
    done = explore(COUNTS_RUNS.format(use="print(ticket)"), runs=2)
    assert (done.status, done.out.splitlines()[-1]) == (0, "no violations found")
    assert "warning: only the text of a log line is not repeatable" in done.out


def test_outcome_is_unknown_if_a_seed_gives_two_runs(explore):
    done = explore(COUNTS_RUNS.format(use="print(await asyncio.sleep(ticket / 1000))"), runs=2)
    assert done.status == 1
    assert "not repeatable: in one run node-1 logged" in done.out
    assert "Usual causes" in done.out
    assert done.out.splitlines()[-1] == "outcome unknown: two runs with the same seed differed"


@pytest.mark.long
def test_bug_of_the_example_is_found_and_its_fix_passes_the_same_faults(cli):
    shutil.copytree(ROOT / "examples/shop", ".", dirs_exist_ok=True)
    assert cli("run", "shop.yaml", "--allow-commands").status == 0
    done = cli("explore", "shop.yaml", "--allow-commands", "--jobs=1", "--seed=2")
    assert (done.status, "was charged 2 times" in done.out) == (1, True)
    assert re.search("shrunk to [12] step", done.out)
    assert cli(*repeat_command(done)).status == 1
    assert cli(*repeat_command(done), "--set=cluster.program.env.REMEMBER_IN=database").status == 0


@pytest.mark.slow
def test_tests_of_the_example_pass():
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "examples/shop"]
    done = subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=600, check=False
    )
    assert (done.returncode, "3 passed" in done.stdout) == (0, True), done.stdout
