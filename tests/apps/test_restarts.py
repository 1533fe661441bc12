"""Programs with `restart-after`."""

import sys

import pytest

from swimnomad import ExpectationFailed, Simulation
from swimnomad.errors import ConfigError
from swimnomad.scenario.run import run_file
from tests.apps.support import HOSTS, program, scenario_file

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("workspace")]
on_both = pytest.mark.parametrize("backend", ["sim", HOSTS])
THIRD_START_WORKS = """
    import socket, sys
    with open(sys.argv[1] + "/starts", "a") as file:
        starts = file.write("x") and file.tell()
    if starts < 3:
        raise SystemExit if starts == 1 else ConnectionError
    socket.create_connection(("test", 80))  # It exits again if the test is still starting.
"""


def restarted(source, delay="1s"):
    return {**program(source, "{data}"), "restart-after": delay}


@on_both
def test_program_starts_again_with_its_data_after_an_exit_or_an_exception(backend):
    accept = "import socket; socket.create_server(('', 80)).accept()"
    cluster = {
        "nodes": ["worker", "test"],
        "program": restarted(THIRD_START_WORKS, "100ms"),
        "programs": {"test": {"command": [sys.executable, "-c", accept], "test": True}},
        "kind": {"test": ["test"]},
    }
    result = run_file(scenario_file(cluster, duration="1ms"), on=backend, allow_commands=True)
    assert result.passed, result.checks
    assert "The program on worker exited by itself" in str(result.summary)


@on_both
def test_unexpected_exit_names_the_key(cli, backend):
    path = scenario_file({"nodes": 1, "program": program("raise SystemExit")})
    done = cli("run", str(path), "--allow-commands", "--on", backend)
    assert (done.status, "`restart-after" in done.out + done.err) == (1, True)


def test_run_ends_although_a_program_keeps_exiting():
    path = scenario_file({"nodes": 1, "program": restarted("exit(3)")}, duration="2.5s")
    assert "exited by itself 3 times" in str(run_file(path, allow_commands=True).summary)


@on_both
def test_summary_does_not_deny_an_exit(backend):
    path = scenario_file({"nodes": 1, "program": restarted("exit(3)", "100ms")}, duration="3s")
    summary = str(run_file(path, on=backend, allow_commands=True).summary).lower()
    assert "the program on node-1 exited by itself" in summary
    assert "no program exited" not in summary


def test_steps_take_precedence_and_the_run_can_be_replayed():
    source = "import time; print('started'); time.sleep(1); exit()"
    with Simulation(1, program=restarted(source)) as sim:
        sim.restart("node-1", at=1.5)
        sim.leave("node-1", at=4)
        sim.run("5s")
        starts = [line[17:21] for line in sim.logs()["node-1"].splitlines() if "t: started" in line]
    assert starts == ["00.0", "01.5", "03.5"]


@pytest.mark.parametrize("source", ["assert False", "import os; os.fork()"])
def test_restart_hides_no_assertion_or_refusal(source):
    with pytest.raises(ExpectationFailed), Simulation(1, program=restarted(source)) as sim:
        sim.run("2s")


@pytest.mark.parametrize("keys", [{"test": True}, {"restart-after": "0s"}])
def test_invalid_restart_is_rejected(keys):
    with pytest.raises(ConfigError, match=r"restart.after"):
        Simulation(1, program={**restarted(""), **keys})
