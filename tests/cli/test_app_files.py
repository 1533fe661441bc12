"""`cluster.app` in the commands, with the cache of `examples/`."""

import logging
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from swimnomad import Simulation, sweep
from swimnomad.errors import UsageError
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.run import run_file
from swimnomad.tools.lab.saving import save
from swimnomad.tools.lab.sim_session import SimSession
from swimnomad.tools.report.record import AppLogLine
from tests.cli.cli_support import CommandLine

EXAMPLE = Path(__file__).parents[2] / "examples/cache"
ALLOW = "--allow-commands"


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    shutil.copytree(EXAMPLE, "app")
    return CommandLine(capsys, monkeypatch)


@pytest.mark.parametrize(
    ("command", "complaint"),
    [
        ("run", ALLOW),
        ("run --seeds 1..2", ALLOW),
        ("explore", ALLOW),
        ("lab --no-open --port 0", ALLOW),
        ("sweep --set cluster.nodes=2,3", ALLOW),
        ("tune --scenario", "tune does not run cluster.app"),
        ("compare", ALLOW),
        (f"run {ALLOW} --on model", "cluster.app"),
        (f"run {ALLOW} --on live", "not supported on live"),
    ],
)
def test_app_is_not_imported_unless_it_may_run(swimnomad, command, complaint):
    Path("marker.py").write_text("open('imported', 'w').close()")
    Path("case.yaml").write_text("{cluster: {app: 'marker:main'}, duration: 1s}")
    outcome = swimnomad(*command.split(), "case.yaml")
    assert outcome.status == 2
    assert complaint in outcome.err
    with pytest.raises(UsageError, match="allow_commands=True"):
        sweep("case.yaml", {"cluster.nodes": [2]})
    assert not Path("imported").exists()


def test_other_commands_read_the_output_of_a_run(swimnomad):
    run = ("run", "app/partition.yaml", ALLOW)
    single = swimnomad(*run, "--seed", "2", "--report", "out", "--logs", "logs", "--json", "-")
    assert single.status == 0
    many = swimnomad(*run, "--seeds", "1..2", "--jobs", "1", "--json", "-")
    assert many.json()[1]["journal_sha256"] == single.json()["journal_sha256"]
    assert "[INFO] cache: node-3: failed" in Path("logs/node-1.log").read_text()
    assert '"log",0,"INFO","cache: node-3: failed"' in Path("out/record.jsonl").read_text()
    assert (
        swimnomad("replay", "--node", "node-1", *map(str, Path("out").glob("journal*"))).status == 0
    )
    assert "partition" in swimnomad("diagnose", "logs").out


def test_sweep_does_not_cache_results_of_changed_code(swimnomad):
    Path("case.yaml").write_text("{cluster: {app: 'changing:main'}, duration: 1s}")
    for body, passed in [("pass", True), ("raise ValueError", False)]:
        Path("changing.py").write_text(f"async def main(name): {body}")
        options = {"seeds": 1, "cache_dir": "cache", "allow_commands": True}
        assert sweep("case.yaml", {"cluster.nodes": [2]}, **options).runs[0]["passed"] == passed


def test_saved_simulation_repeats_the_run(swimnomad):
    with Simulation(3, app="workload:correct", app_dir="app") as sim:
        sim.leave("node-2", at="5s")
        sim.restart("node-2", after="5s")
        sim.run("10s")
        sim.save("saved.yaml")
        assert run_file("saved.yaml", allow_commands=True).bytes == sim.result().bytes


async def test_lab_rewinds_and_saves_an_app(swimnomad):
    session = SimSession(load_scenario(Path("app/partition.yaml")), 1)
    await session.step(3)
    await session.do({"kill": "node-5"})
    await session.step(12)
    logged = [line for line in session.stage.lines if isinstance(line, AppLogLine)]
    assert "cache: node-5: failed" in [line.text for line in logged]
    await session.go_to(session.stage.now, redo=False)
    assert [line for line in session.stage.lines if isinstance(line, AppLogLine)] == logged
    assert "workload:correct" in await save(session.stage)
    session.stage.close()


@pytest.mark.long
def test_explore_finds_and_shrinks_the_missed_invalidation(swimnomad):
    assert swimnomad("run", "app/buggy.yaml", ALLOW).status == 0
    found = swimnomad("explore", "app/buggy.yaml", ALLOW, "--runs", "60", "--jobs", "2")
    assert found.status == 1
    assert 1 <= found.out.count("\n    - {") <= 3
    repeated = swimnomad(*shlex.split(found.out.partition("repeat: swimnomad ")[2].splitlines()[0]))
    assert repeated.status == 1
    assert "assert age < STALE_SECONDS_MAX" in repeated.out


@pytest.mark.slow
def test_example_passes_its_own_tests(swimnomad):
    done = subprocess.run([sys.executable, "-m", "pytest", "app"], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout


@pytest.mark.real_clock
@pytest.mark.live
def test_example_runs_on_real_sockets(swimnomad):
    def start(*seeds):
        command = [sys.executable, "app/cache.py", "cache.db", "127.0.0.1:0", *seeds]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        return subprocess.Popen(command, text=True, **pipes)

    with start() as first, start(first.stdout.readline().split()[-1]) as second:
        assert [second.stderr.readline().split()[-1] for _ in range(2)] == ["join", "join"]
        requests = "".join(f"{key}={key * key}\n{key}\n" for key in range(6))
        output = second.communicate(requests, timeout=60)[0]
        first.communicate(timeout=60)
    assert output.splitlines()[2::2] == [str(key * key) for key in range(6)]


LEAKY_APP = """
import asyncio, logging

async def main(name):
    logger = logging.getLogger("leaky." + name)
    assert not logger.handlers, "handler installed twice"
    logger.addHandler(logging.NullHandler())
    await asyncio.sleep(100)
"""


@pytest.fixture
def leaky(swimnomad):
    """Return a scenario whose app fails if it has run in the same interpreter before."""
    Path("leaky.py").write_text(LEAKY_APP)
    Path("leaky.yaml").write_text("{cluster: {nodes: 2, app: 'leaky:main'}, duration: 3s}")
    return "leaky.yaml"


@pytest.mark.parametrize("jobs", ["1", "2"])
def test_verdict_of_an_app_does_not_depend_on_jobs(swimnomad, leaky, jobs):
    outcome = swimnomad("run", leaky, ALLOW, "--seeds", "1..3", "--jobs", jobs)
    assert outcome.status == 0, outcome.out


def test_run_file_runs_an_app_in_the_callers_process(leaky, monkeypatch):
    loggers = [logging.getLogger(f"leaky.node-{number}") for number in (1, 2)]
    for logger in loggers:
        monkeypatch.setattr(logger, "handlers", [])
    assert run_file(leaky, allow_commands=True).passed
    assert all(logger.handlers for logger in loggers)


def test_python_script_is_not_read_as_a_scenario(swimnomad):
    Path("script.py").write_text("import swimnomad\nwith swimnomad.Simulation() as sim: pass\n")
    outcome = swimnomad("run", "script.py")
    assert outcome.status == 2
    assert "run it with `python script.py`" in outcome.err
