"""The simulator and its tools on emulated macOS and Windows; see `conftest.py`."""

import json
import re
import signal
from pathlib import Path

import httpx
import pytest

from swimnomad.features.apps.sim.confinement import UNCONFINED_VARIABLE
from swimnomad.testing import running_cluster

TESTS = Path(__file__).resolve().parent.parent
SCENARIO = """
name: Grüße 世界
cluster: {nodes: 3, start: converged}
steps: [{kill: node-1}]
expect: [{detected: , within: 30s}]
"""
slow = pytest.mark.slow


@pytest.fixture
def scenario(tmp_path):
    (tmp_path / "crash.yaml").write_text(SCENARIO, encoding="utf-8", newline="\r\n")
    return "crash.yaml"


PROBE = """
import os, signal, sys
def fails(code):
    try:
        exec(code, {"__name__": "swimnomad.probe"})
    except (ImportError, AttributeError, OSError, UnicodeError):
        return True
    return False
print([code for code in sys.argv[1:] if not fails(code)])
"""


def test_platform_emulation_hides_unavailable_features(macos, windows):
    both = ["import os; os.sched_getaffinity", "open('/proc/self/stat')"]
    only_macos = ["import socket; socket.socket().bind(('127.0.0.2', 0))"]
    only_windows = [
        "import resource",
        "from signal import SIGHUP",
        "import os; os.fork",
        "import socket; socket.AF_UNIX",
        "open('a:b', 'w')",
        "open('a', 'w').write('\\u4e16')",
        "import os; file = open('a', 'w'); os.replace('a', 'b')",
        "print('\\u4e16')",
    ]
    assert macos.python("-c", PROBE, *both, *only_macos, "1") == "['1']\n"
    assert windows.python("-c", PROBE, *both, *only_windows, "1") == "['1']\n"


def test_run_writes_output_files_on_windows(windows, scenario):
    words = "--report", "out", "--journal", "journal", "--logs", "logs", "--narrate"
    assert "passed: Grüße 世界" in windows.swimnomad("run", scenario, *words)
    assert "Grüße 世界" in (windows.directory / "out" / "report.txt").read_text(encoding="utf-8")


@slow
def test_run_report_and_replay_work(machine, scenario):
    machine.swimnomad("run", scenario, "--report", "one", "--journal", "journal")
    machine.swimnomad("report", "one")
    machine.swimnomad("replay", "journal", "--node", "node-2")
    machine.swimnomad("run", scenario, "--seeds", "1..3", "--jobs", "2", "--report", "many")
    machine.swimnomad("run", scenario, "--seeds", "1..2", "--jobs", "1", "--report", "many")
    assert "Grüße 世界" in (machine.directory / "many" / "index.html").read_text(encoding="utf-8")
    machine.swimnomad("run", scenario, "--on", "model")
    machine.swimnomad("run", "leader-killed")
    machine.swimnomad("explore", "explore-base", "--runs", "1", "--jobs", "1")
    machine.swimnomad("scenarios", "copy", "filling-buffer")


@slow
def test_python_library_works(machine):
    code = """
import swimnomad
sim = swimnomad.Simulation(201, name="\\u4e16", start="converged")
sim.run(0.1)
sim.report("report.html")
sim.save("saved.yaml")
print(len(swimnomad.sweep("saved.yaml", {"cluster.nodes": [2, 3]}, seeds=1, jobs=2).runs))
"""
    assert machine.python("-c", code) == "2\n"


@slow
def test_sweep_works(machine, scenario):
    words = "--set", "cluster.nodes=3,4", "--seeds", "1..2", "--jobs", "2"
    machine.swimnomad("sweep", scenario, *words, "--csv", "table.csv", "--report", "out")
    assert (machine.directory / "table.csv").read_bytes().count(b"\n") == 3
    assert "4 of them cached" in machine.swimnomad("sweep", scenario, *words)


@slow
def test_tune_works(machine):
    words = "--members", "3", "--detect-within", "20s", "--jobs", "2"
    machine.swimnomad("tune", "--product", "consul", *words, "--json", "advice.json")
    assert json.loads((machine.directory / "advice.json").read_bytes())


@slow
def test_measure_works(machine):
    pings = TESTS / "tools" / "measure" / "inputs" / "ping-windows" / "german-cp850.txt"
    machine.swimnomad("measure", "--ping", pings, "-o", "file.yaml")
    machine.swimnomad("measure", "--ping", "-", "-o", "piped.yaml", given=pings.read_bytes())
    for name in ("file.yaml", "piped.yaml"):
        assert "latency" in (machine.directory / name).read_text(encoding="utf-8")


@slow
def test_diagnose_works(machine, scenario):
    machine.swimnomad("run", scenario, "--logs", "logs")
    words = "--report", "out", "--save-scenario", "incident.yaml", "--json", "findings.json"
    machine.swimnomad("diagnose", "logs", *words)
    first = json.loads((machine.directory / "findings.json").read_bytes())["findings"][0]
    assert first["nodes"][0].startswith("node-1")
    log = (machine.directory / "logs" / "node-2.log").read_bytes()
    assert "node-1" in machine.swimnomad("diagnose", "-", given=log)


@slow
@pytest.mark.live
@pytest.mark.real_clock
def test_probe_and_diagnose_read_a_running_cluster(machine, monkeypatch):
    monkeypatch.setattr("swimnomad.testing.options.loopback_base", lambda _: "127.0.0.1")
    with running_cluster(1) as cluster:
        url = cluster.http_url()
        (member,) = httpx.get(f"{url}/v1/agent/members", trust_env=False).json()["Members"]
        assert "No findings" in machine.swimnomad("probe", f"{member['Addr']}:{member['Port']}")
        assert "has 1 voter" in " ".join(machine.swimnomad("diagnose", url).split())


@slow
def test_wildcards_are_expanded_on_windows(windows):
    for name in "ab":
        (windows.directory / f"{name}.yaml").write_text(SCENARIO, encoding="utf-8")
    text = windows.swimnomad("run", "*.yaml", "--jobs", "1")
    assert "a.yaml" in text or "2 scenarios" in text, text


@slow
@pytest.mark.live
def test_embedded_members_work(machine):
    code = """
import swimnomad
with swimnomad.join([], name="a", bind="127.0.0.1:0") as a:
    with swimnomad.join([a.address], name="b", bind="127.0.0.1:0") as b:
        print(sorted(one.name for one in b.members()))
"""
    assert machine.python("-c", code) == "['a', 'b']\n"


@slow
@pytest.mark.live
def test_simulated_lab_works(machine):
    with machine.start("-m", "swimnomad", "lab", "--no-open", "--port", "0") as process:
        try:
            found = re.search(r"(http://\S+)/\?token=(\S+)", process.stdout.readline().decode())
            assert found, process.stderr.read().decode()
            with httpx.Client(base_url=found[1], headers={"x-lab-token": found[2]}) as client:
                assert "<html" in client.get("/").text
                answer = client.post("/api/do", json={"step": {"kill": "node-3"}})
                assert answer.json() == {"text": "kill node-3"}
                assert "kill: node-3" in client.get("/api/scenario").text
        finally:
            process.send_signal(signal.SIGINT)
        assert (process.wait(30), process.stderr.read()) == (0, b"")


@slow
def test_every_command_supports_help(machine):
    code = """
from swimnomad.cli import main
from swimnomad.cli.root import LINES
assert not any(main([name, "--help"]) for name in LINES)
"""
    machine.python("-c", code)


REFUSED_APP = """
import swimnomad
from swimnomad.errors import UsageError

async def main(name): ...

try:
    swimnomad.Simulation(1, app=main)
except UsageError as error:
    print(error)
"""
APP = """
import select, anyio, trio, swimnomad
del select.epoll  # trio has chosen its I/O manager, but the simulator has to replace it.

connected = []

async def main(name):
    async with await anyio.create_tcp_listener(local_port=80), await anyio.connect_tcp(name, 80):
        await anyio.to_thread.run_sync(connected.append, library)

for library in ("asyncio", "trio"):
    with swimnomad.Simulation(1, app=main, app_loop=library) as sim:
        sim.run("1s")
print(*connected, sim.result().notes[2:])
"""


def test_app_runs_without_epoll(macos):
    assert UNCONFINED_VARIABLE in macos.python("-c", REFUSED_APP)
    macos.environment[UNCONFINED_VARIABLE] = "1"
    assert macos.python("-c", APP) == "asyncio trio ()\n"
