"""Python commands on `sim`: how they start and fail, and what belongs to each process."""

import csv
import json
import shutil
import site
import subprocess
import sys
import textwrap
import venv
from pathlib import Path

import psutil
import pytest
import yaml

from swimnomad import Cluster, ExpectationFailed, Simulation, checks
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.run import run_file
from swimnomad.tools.lab.saving import save
from swimnomad.tools.lab.sim_session import SimSession
from tests.apps.hash_seeds import ROOT
from tests.apps.support import IDLE, program, scenario_file

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("workspace")]


def output(sim, node):
    return [line.partition("output: ")[2] for line in sim.logs()[node].splitlines()[1:]]


@pytest.fixture
def environment(tmp_path):
    """A virtual environment without swimnomad. Returns its interpreter and its packages."""
    venv.create(tmp_path / "venv", symlinks=True)
    return str(tmp_path / "venv/bin/python"), Path(site.getsitepackages([tmp_path / "venv"])[0])


INSTRUMENTED = """
import functools, logging, os, random, threading
from concurrent.futures import ThreadPoolExecutor

def instrument(owner, name):
    function = getattr(owner, name)
    def traced(*arguments):
        print(name)
        return function(*arguments)
    setattr(owner, name, {decorate}(traced))

instrument(os, "close")
instrument(random.Random, "seed")
instrument(logging.Logger, "handle")
instrument(ThreadPoolExecutor, "submit")
instrument(threading.Thread, "start")
os.close(os.pipe()[0])
random.Random(1)
logging.getLogger().addHandler(logging.NullHandler())
logging.getLogger().error("logged")
print(ThreadPoolExecutor().submit(abs, -1).result())
"""


@pytest.mark.parametrize("decorate", ["", "functools.wraps(function)"])
def test_program_can_wrap_simulated_functions_as_tracing_libraries_do(decorate):
    keys = program(INSTRUMENTED.format(decorate=decorate))
    with Simulation(1, program=keys) as sim:
        sim.run(1)
        assert output(sim, "node-1") == ["close", "seed", "handle", "submit", "start", "1"]


@pytest.mark.parametrize(
    "command",
    [
        [sys.executable, "-u", "-W", "error", "node.py"],
        [sys.executable, "-m", "node"],
        [sys.executable, "-c", "import node"],
        ["./script"],
    ],
)
def test_command_gets_its_arguments_and_environment(command):
    source = "import os, sys\nprint(sys.argv[1:], os.environ['WHO'], os.path.basename(os.getcwd()))"
    program(source)
    Path("script").write_text(f"#!{sys.executable}\n{source}{IDLE}")
    Path("script").chmod(0o755)
    keys = {"command": [*command, "{address}", "-s={seed}"], "env": {"WHO": "{name}/{number}"}}
    with Simulation(2, program=keys) as sim:
        expected = f"['10.0.0.2', '-s=10.0.0.1:7946'] node-2/2 {Path.cwd().name}"
        assert output(sim, "node-2") == [expected]


@pytest.mark.parametrize(
    ("cluster", "complaint"),
    [
        ({"program": {"command": ["sh", "-c", "true"]}}, "sh is not a Python program.*--on hosts"),
        ({"program": "consul"}, "other than Python commands.*--on hosts"),
        ({"program": {"command": [sys.executable, "-I", "node.py"]}}, "option -I.*--on hosts"),
        ({"program": {"command": [sys.executable]}}, "expected a script"),
        ({"program": {"command": ["no-such-command"]}}, "cannot find no-such-command"),
        ({"program": {"command": "python x.py"}}, r"as a list: \[python, x.py\]"),
        ({"program": {"command": "python src/x.py"}}, r"as a list: \[python, src/x.py\]"),
        (
            {"programs": {"own": {"command": [sys.executable, "x"]}}, "kind": {"own": "node-1"}},
            "every member runs a command or none",
        ),
        (
            {"program": {"command": [sys.executable, "x"], "members": {"command": ["ls"]}}},
            "members.command.*--on hosts",
        ),
    ],
)
def test_other_programs_are_refused(cluster, complaint):
    with pytest.raises(ConfigError, match=complaint):
        Simulation(2, **cluster)


def test_too_many_processes_are_refused():
    with pytest.raises(ConfigError, match=r"at most \d+ nodes with a program, got 1000"):
        Simulation(1000, program=program(""))


@pytest.mark.parametrize(("limit", "status", "text"), [("-Sn", 0, "passed"), ("-n", 2, "ulimit")])
def test_limit_on_open_files_is_raised_or_named(limit, status, text):
    path = scenario_file({"nodes": 15, "program": program("")})
    line = f'ulimit {limit} 40; exec "$0" -m swimnomad run {path} --allow-commands 2>&1'
    done = subprocess.run(["sh", "-c", line, sys.executable], capture_output=True, text=True)
    assert (done.returncode, text in done.stdout) == (status, True), done.stdout


def test_interpreter_of_another_version_is_refused(tmp_path):
    fake = tmp_path / "python3"
    fake.write_text("#!/bin/sh\necho 'it is Python 2.7' >&2\n")
    fake.chmod(0o755)
    with pytest.raises(UsageError, match=r"it is Python 2\.7; install swimnomad"):
        Simulation(1, program={"command": [str(fake), "node.py"]})


@pytest.mark.parametrize(
    "value",
    [
        "os.environ['WHO']",
        "sys.argv[1]",
        "uuid.uuid4()",
        "random.random()",
        "time.time()",
        "os.getpid()",
        "tempfile.gettempdir()",
        "socket.gethostname()",
        "open(os.environ['FILE']).read()",
    ],
)
def test_top_level_code_of_installed_packages_runs_for_each_node(environment, value):
    python, packages = environment
    imports = "import os, random, socket, sys, tempfile, time, uuid"
    (packages / "identity.py").write_text(f"{imports}\nVALUE = {value}")
    (packages / "framework.py").write_text("from identity import VALUE")
    source = """
        import os
        with open("who", "w") as file:
            file.write(os.environ["WHO"])
        import identity, framework
        print(framework.VALUE)
    """
    keys = program(source, "{name}", env={"WHO": "{name}", "FILE": "who", "TMPDIR": "{data}"})
    with Simulation(3, program={**keys, "command": [python, *keys["command"][1:]]}) as sim:
        assert len({output(sim, node)[0] for node in sim.nodes}) == 3


@pytest.mark.parametrize(("setting", "real_imports"), [("1", 2), ("0", 3)])
def test_package_is_imported_once_in_the_template_and_its_state_is_not_shared(
    environment, setting, real_imports
):
    python, packages = environment
    (packages / "counter.py").write_text(
        "import tempfile\ntempfile.gettempdir()\n"
        "calls = []\nwith open(__file__ + '.log', 'a') as log:\n    log.write('imported\\n')"
    )
    program("import counter\ncounter.calls.append(1)\nprint(counter.calls)")
    keys = {"command": [python, "node.py"], "env": {"SWIMNOMAD_PRELOAD": setting}}
    with Simulation(2, program=keys) as sim:
        sim.restart("node-1")
        sim.run("1s")
        assert (output(sim, "node-1"), output(sim, "node-2")) == (["[1]", "[1]"], ["[1]"])
    assert len((packages / "counter.py.log").read_text().splitlines()) == real_imports


def test_package_that_needs_the_programs_setup_is_not_preloaded(environment):
    python, packages = environment
    (packages / "settings.py").write_text("is_ready = False")
    (packages / "models.py").write_text("import settings\nassert settings.is_ready")
    program("import settings\nsettings.is_ready = True\nimport models\nprint('ready')")
    with Simulation(3, program={"command": [python, "node.py"]}) as sim:
        assert [output(sim, node) for node in sim.nodes] == [["ready"]] * 3


def test_data_survives_a_restart_and_a_replay_unless_it_is_emptied():
    source = """
        import pathlib, sys
        path = pathlib.Path(sys.argv[1], "starts")
        with path.open("a") as file:
            file.write("x")
        print(path.read_text(), path.parent)
    """
    with Simulation(1, program=program(source, "{data}")) as sim:
        for data in ("same", "empty", "same"):
            sim.restart("node-1", data=data, after="1s")
            sim.logs()
        sim.run("1s")
        starts, paths = zip(*map(str.split, output(sim, "node-1")), strict=True)
        children = psutil.Process().children(recursive=True)
    assert starts == ("x", "xx", "x", "xx")
    assert not Path(paths[0]).exists()
    assert sum(not child.is_running() for child in children) == 1


def test_nodes_differ_in_their_monotonic_clocks_which_continue_after_a_restart():
    with Simulation(2, program=program("import time\nprint(round(time.monotonic()))")) as sim:
        sim.restart("node-1", at="10s")
        sim.run("1s")
        first, restarted, other = map(int, output(sim, "node-1") + output(sim, "node-2"))
    assert (restarted - first, other != first) == (10, True)


def test_pause_and_skew_apply_to_a_program():
    source = "import time\nwhile True:\n    time.sleep(1)\n    print('tick')"
    with Simulation(3, program=program(source)) as sim:
        sim.pause("node-2", duration="5s")
        sim.skew("node-3", rate=2)
        sim.run("10.2s")
        assert [len(output(sim, node)) for node in sim.nodes] == [10, 6, 20]


@pytest.mark.parametrize(
    ("source", "headline", "detail"),
    [
        ("raise KeyError('basket')", "KeyError: 'basket'", 'node.py", line 3'),
        ("print('bye')\nraise SystemExit(3)", "exited with status 3", "    bye"),
        ("raise SystemExit", "it must stay in the foreground", "It printed nothing"),
        ("import os\nos._exit(4)", "exited with status 4", ""),
        ("import ctypes\nctypes.string_at(0)", "killed by signal 11", "Segmentation fault"),
        ("import subprocess\nsubprocess.run(['true'])", "not simulated; use --on hosts", "line 4"),
        ("import threading\nthreading.Thread(target=lambda: 1 / 0).start()", "ZeroDivision", ""),
        ("while True:\n    time.sleep(0)", "busy loop", "line 4"),
    ],
)
def test_failure_of_a_program_fails_the_run(source, headline, detail):
    with Simulation(1, program=program(f"import time\ntime.sleep(1)\n{source}")) as sim:
        with pytest.raises(ExpectationFailed, match=headline):
            sim.run("1m")
        assert detail in sim.result().app_errors[0].traceback


@pytest.mark.skipif(sys.platform != "linux", reason="needs seccomp")
def test_c_extension_cannot_open_a_socket():
    source = "import ctypes, time\ntime.sleep(1)\nctypes.CDLL(None).socket(2, 1, 0)"
    with Simulation(1, program=program(source)) as sim:
        with pytest.raises(ExpectationFailed, match="real socket in a C extension"):
            sim.run("2s")
        assert 'node.py", line 3' in sim.result().app_errors[0].traceback


@pytest.mark.parametrize("signal", ["TERM", "INT"])
def test_leave_ends_a_program_without_a_handler(signal):
    source = "import time\ntry:\n    time.sleep(99)\nfinally:\n    print('unwound')"
    with Simulation(1, program=program(source, **{"leave-signal": signal})) as sim:
        sim.leave("node-1", at="1s")
        assert (sim.nodes, sim.result().passed) == ({"node-1": "left"}, True)
        assert ("unwound" in str(sim.logs())) == (signal == "INT")


def test_what_is_not_simulated_is_listed(environment):
    python, packages = environment
    (packages / "uvloop.py").write_text("class Loop: ...\nnew_event_loop = lambda: Loop()")
    source = """
        import asyncio, socket, uvloop
        uvloop.new_event_loop().run_until_complete(asyncio.sleep(1))
        socket.socket().setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
    """
    program(source)
    with Simulation(2, program={"command": [python, "node.py"]}) as sim:
        sim.run("2s")
        notes = sim.result().notes
    assert "The program asked for uvloop, and ran on asyncio's own loop." in notes
    assert "The socket option TCP_CORK is not simulated, and had no effect." in notes


def test_check_of_membership_fails_without_a_member_list():
    path = scenario_file({"nodes": 2, "program": program("")}, expect=[{"flaps": 0}])
    result = run_file(path, allow_commands=True)
    assert [check.name for check in result.checks if not check.passed] == ["members"]
    with Simulation(2, program=program("")) as sim, pytest.raises(ExpectationFailed):
        sim.run("1s"), sim.expect(checks.flaps(0))


def test_url_that_returns_no_member_list_fails_the_run():
    keys = program("", members={"url": "http://{address}:8080/members"})
    with Simulation(1, program=keys) as sim, pytest.raises(ExpectationFailed, match="8080/members"):
        sim.run("1m")


@pytest.mark.parametrize("example", ["heartbeat", "embedded"])
def test_built_in_scenario_runs_on_a_program_with_a_member_list(cli, example):
    path = ROOT / "examples/heartbeat/program.yaml"
    if example == "embedded":
        source = """
            import sys, swimnomad
            name, address, *seeds = sys.argv[1:]
            options = {"profile": "local", "allow_unencrypted": True}
            swimnomad.join(seeds, name=name, bind=address, **options).start()
        """
        path = Path("program.yaml")
        path.write_text(json.dumps(program(source, "{name}", "{address}", "{seed}")))
    options = "--program", str(path), "--allow-commands", "--report", "out", "--json", "-"
    result = cli("run", "kill-one", *options).json()
    assert (result["passed"], result["detection"]["count"]) == (True, 4)


FRAGILE = """
    import pathlib, sys
    marker = pathlib.Path(sys.argv[1], "started")
    assert not marker.exists(), "restarted"
    marker.touch()
"""


@pytest.mark.parametrize("command", ["run", "sweep", "explore", "lab"])
def test_program_needs_permission(cli, command):
    scenario_file({"nodes": 2, "program": program("open('ran', 'w')")})
    done = cli(command, "case.yaml", *(["--set", "network.loss=1%"] * (command == "sweep")))
    assert (done.status, "--allow-commands" in done.err, Path("ran").exists()) == (2, True, False)


def test_app_option_replaces_the_program(cli):
    scenario_file({"nodes": 2, "program": program("open('ran', 'w')")})
    Path("idle.py").write_text("import asyncio\nasync def main(name):\n    await asyncio.Future()")
    assert cli("run", "case.yaml", "--app", "idle:main").status == 0
    assert not Path("ran").exists()


def test_sweep_runs_a_program(cli):
    scenario_file(
        {"nodes": 2, "program": program(FRAGILE, "{data}")}, steps=[{"restart": "node-1"}]
    )
    options = "--set", "network.loss=0%,1%", "--seeds", "1..2", "--jobs", "1", "--each-run"
    done = cli("sweep", "case.yaml", "--allow-commands", *options, "--csv", "-")
    assert [row["passed"] for row in csv.DictReader(done.out.splitlines())] == ["False"] * 4


@pytest.mark.slow
def test_explore_finds_a_restart_bug_and_its_saved_scenario_repeats_it(cli):
    scenario_file({"nodes": 2, "program": program(FRAGILE, "{data}")})
    found = cli("explore", "case.yaml", "--allow-commands", "--runs", "20", "--jobs", "1")
    assert "AssertionError: restarted" in found.out
    repeat = found.out.partition("repeat: swimnomad ")[2].splitlines()[0].split()
    assert "AssertionError: restarted" in cli(*repeat).out


def test_saved_simulation_repeats_the_run_from_another_directory(tmp_path):
    with Simulation(2, program=program(FRAGILE, "{data}"), seed=3) as sim:
        sim.restart("node-2", at="1s", data="empty")
        sim.run("1s")
        sim.save("saved.yaml")
    command = [
        sys.executable,
        "-m",
        "swimnomad",
        "run",
        tmp_path / "saved.yaml",
        "--allow-commands",
    ]
    done = subprocess.run(command, cwd=tmp_path.parent, capture_output=True, text=True)
    assert "restarted node-2" in done.stdout, done.stderr
    assert done.returncode == 0


async def test_lab_rewinds_a_program_and_saves_it():
    path = scenario_file({"nodes": 2, "program": program(FRAGILE, "{data}")})
    session = SimSession(load_scenario(path), 1)
    await session.step(2)
    await session.do({"kill": "node-2"})
    await session.step(1)
    await session.go_to(2.5, redo=False)
    await session.node("node-1")
    saved = load_text(await save(session.stage))
    session.stage.close()
    assert (saved.cluster.runs_commands, len(saved.steps), saved.expect) == (True, 1, ())


def guide_scenario(heading):
    page = (ROOT / "docs/how-to/app.md").read_text(encoding="utf-8")
    Path("case.yaml").write_text(page.partition(heading)[2].split("```")[1].removeprefix("yaml"))
    return Path("case.yaml")


@pytest.mark.slow
def test_first_scenario_of_the_guide_runs(cli):
    shutil.copy(ROOT / "examples/shop/shop.py", ".")
    path = guide_scenario("# Test my own program")
    for _ in range(2):  # The second run replaces the logs of the first.
        assert cli("run", str(path), "--allow-commands", "--logs", "logs").status == 0
    log = Path("logs/ledger.log").read_text()
    assert log.count("Uvicorn running") == 2
    assert "Serf" not in log


@pytest.mark.slow
def test_customer_of_the_guide_finishes_after_the_fault(cli):
    shutil.copytree(ROOT / "examples/shop", ".", dirs_exist_ok=True)
    done = cli("run", str(guide_scenario("## State what must be true")), "--allow-commands")
    assert (done.status, "customer finished after" in done.out) == (0, True)


@pytest.mark.slow
def test_requests_of_the_guide_succeed():
    shutil.copy(ROOT / "examples/shop/shop.py", ".")
    cluster = yaml.safe_load(guide_scenario("# Test my own program").read_text())["cluster"]
    page = (ROOT / "docs/how-to/app.md").read_text(encoding="utf-8")
    names = {"Cluster": Cluster, "program": cluster["program"]}
    exec(page.split("```python")[1].partition("```")[0], names)
    assert names["sim"].now > 5


@pytest.mark.slow
def test_redis_of_the_guide_grants_a_lease_to_one_worker(cli):
    source = """
        import os, redis
        print(redis.from_url(os.environ["REDIS_URL"]).set("lease", "mine", nx=True, ex=30))
    """
    Path("worker.py").write_text(textwrap.dedent(source) + IDLE)
    path = guide_scenario("## Add a Redis")
    assert cli("run", str(path), "--allow-commands", "--logs", "logs").status == 0
    assert [Path(f"logs/worker-{n}.log").read_text().split()[-1] for n in "12"] == ["True", "None"]


@pytest.mark.needs("namespaces", "ip", "nft")
@pytest.mark.parametrize("is_simulated", [False, True])
def test_compare_simulates_the_program_only_on_request(cli, is_simulated):
    source = "import time\nif time.gmtime().tm_year == 2025:\n    open('simulated', 'w')"
    scenario_file({"nodes": 2, "program": program(source)})
    options = ["--on", "sim,hosts", "--allow-commands", "--runs", "1", "--sim-runs", "2"]
    done = cli("compare", "case.yaml", *options, *["--simulate-program"] * is_simulated)
    assert (done.status in (0, 1), Path("simulated").exists()) == (True, is_simulated)
