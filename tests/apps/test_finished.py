"""Test programs, and the check that they finish."""

import asyncio
import sys

import pytest

from swimnomad import ExpectationFailed, Simulation, checks
from swimnomad.errors import ConfigError
from swimnomad.scenario.run import run_file
from tests.apps.hash_seeds import ROOT
from tests.apps.support import HOSTS, scenario_file, script

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("workspace")]
SERVER = """
    import socket
    with socket.create_server(("", 8000)) as listener:
        while True:
            connection, _ = listener.accept()
            connection.sendall(b"hello")
"""
WAITS_FOR_EVER = "import time; time.sleep(1e6)"
RECONNECTS = """
    import socket, time
    time.sleep(1)
    while True:
        try:
            socket.create_connection(("server", 8000), timeout=0.2).recv(5)
            break
        except OSError:
            time.sleep(0.1)
"""


def cluster_with(client):
    return {
        "nodes": ["client", "server"],
        "program": script("server.py", SERVER),
        "programs": {"client": script("client.py", client, test=True)},
        "kind": {"client": ["client"]},
    }


def run_with(client, backend="sim", **keys):
    return run_file(scenario_file(cluster_with(client), **keys), on=backend, allow_commands=True)


def finished_check(result):
    (check,) = (check for check in result.checks if check.name == "finished")
    return check


@pytest.mark.parametrize("backend", ["sim", HOSTS])
def test_test_program_starts_last_and_needs_no_check(backend):
    result = run_with("import socket; socket.create_connection(('server', 8000))", backend)
    assert (result.passed, finished_check(result).passed) == (True, True)


@pytest.mark.parametrize("backend", ["sim", HOSTS])
@pytest.mark.parametrize(
    ("client", "error"),
    [("raise SystemExit(3)", "status 3"), ("assert 1 == 2, 'charged twice'", "charged twice")],
)
def test_failing_test_program_fails_the_run(backend, client, error):
    result = run_with(client, backend)
    assert not result.passed
    assert [(one.node, error in one.error) for one in result.app_errors] == [("client", True)]


@pytest.mark.parametrize("backend", ["sim", HOSTS])
@pytest.mark.parametrize(("client", "passes"), [(RECONNECTS, True), (WAITS_FOR_EVER, False)])
def test_client_must_recover_after_the_last_fault(backend, client, passes):
    within = "60s" if passes else "1s"  # On a busy machine, a real client may be slow.
    result = run_with(
        client,
        backend,
        steps=[{"kill": {"target": "server", "for": "2s"}}],
        expect=[{"finished": "client", "within": within}],
    )
    assert (result.passed, finished_check(result).passed) == (passes, passes)
    assert passes or finished_check(result).measured == "client is still running"


def test_time_limit_counts_from_the_end_of_the_last_fault():
    steps = [
        {"kill": {"target": "server", "for": "40s"}},
        {"at": "5s", "skew": {"target": "server", "jump": "1s"}},
    ]
    assert run_with(RECONNECTS, steps=steps, expect=[{"finished": "*", "within": "1s"}]).passed


def test_test_program_that_hangs_fails_without_a_check():
    assert not run_with(WAITS_FOR_EVER).passed


def test_premature_check_suggests_a_working_fix():
    program = "import time; time.sleep(10)"
    check = finished_check(run_with(program, expect=["finished"], duration="1s"))
    assert check.measured.endswith("; remove `duration`, or raise it")
    assert run_with(program, expect=["finished"], duration="0s").passed


def test_program_that_hangs_fails_a_file_without_duration():
    result = run_with(WAITS_FOR_EVER, expect=["finished"], duration="0s")
    assert finished_check(result).outcome == "failed"


def test_killed_test_program_has_not_finished():
    result = run_with(WAITS_FOR_EVER, steps=[{"kill": "client"}])
    assert (result.passed, finished_check(result).measured) == (
        False,
        "client was stopped by a step",
    )


def test_glob_does_not_select_a_test_program():
    assert run_with(
        RECONNECTS, steps=[{"restart": "*"}, {"kill": {"target": "*", "for": "5s"}}]
    ).passed


def test_summary_counts_the_faults_after_the_test():
    result = run_with("", steps=[{"at": "5s", "restart": "server"}])
    assert "so 1 later fault went untested" in str(result.summary)


@pytest.mark.parametrize("backend", ["sim", HOSTS])
def test_test_program_is_not_expected_in_member_lists(backend):
    heartbeat = ROOT / "examples/heartbeat/heartbeat.py"
    cluster = {
        **cluster_with("import time; time.sleep(1)"),
        "nodes": ["client", "one", "two"],
        "program": {
            "command": [sys.executable, str(heartbeat), "{name}", "{address}:{port}", "{peer}"],
            "members": {"log": {"alive": r"(\S+) is up", "failed": r"(\S+) is down"}},
        },
    }
    path = scenario_file(cluster, expect=[{"converged": None, "within": "1m"}])
    result = run_file(path, on=backend, allow_commands=True)
    assert {check.name for check in result.checks if check.passed} >= {"converged", "finished"}
    assert result.passed


@pytest.mark.parametrize(
    ("check", "complaint"),
    [
        ({"finished": "server"}, "give its program `test: true`"),
        ({"finished": "client", "always": True}, "not supported by finished"),
    ],
)
def test_invalid_check_is_refused(check, complaint):
    with pytest.raises(ConfigError, match=complaint):
        run_with("", expect=[check])


def test_simulation_waits_for_a_test_program():
    cluster = cluster_with(RECONNECTS)
    with Simulation(cluster.pop("nodes"), **cluster) as sim:
        sim.kill("server", duration="10s")
        sim.expect(checks.finished(), within="1s")
        assert 10 <= sim.now < 11


def test_function_finishes_by_returning():
    async def main(name):
        await asyncio.sleep(5 if name == "node-1" else 1e6)

    with Simulation(2, app=main) as sim:
        sim.expect(checks.finished("node-1"), within="10s")
        with pytest.raises(ExpectationFailed, match="node-2 is still running"):
            sim.expect(checks.finished("node-2"), within="10s")


def test_unfinished_test_shows_its_last_output():
    async def main(name):
        print("one\ntwo\nthree\nwaiting for the lease")
        await asyncio.Future()

    shown = r"still running \(its last output: 'two', 'three', 'waiting for the lease'\)"
    with Simulation(1, app=main) as sim, pytest.raises(ExpectationFailed, match=shown):
        sim.expect(checks.finished("node-1"), within="1s")
