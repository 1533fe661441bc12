"""Programs as people run them in a terminal: standard streams, pipes and host names."""

import sys

import pytest

from swimnomad import Simulation
from swimnomad.errors import ConfigError
from swimnomad.scenario.run import run_file
from tests.apps.support import HOSTS, program, scenario_file, script

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("workspace")]
on_both = pytest.mark.parametrize("backend", ["sim", HOSTS])
CONSOLE = """
    import asyncio, os, select, socket, sys, threading

    assert socket.gethostname() == socket.getfqdn() == "vm-01.example.test"
    assert socket.gethostbyname("vm-01.example.test") == sys.argv[1]

    reads = input, sys.stdin.readline, sys.stdin.buffer.read, lambda: os.read(0, 1)
    readers = [threading.Thread(target=read, daemon=True) for read in reads]
    for reader in readers:
        reader.start()
    assert select.select([sys.stdin, sys.stdout], [], [], 0.1) == ([], [], [])
    assert select.select([], [1, 2], []) == ([], [1, 2], [])

    async def watch():
        asyncio.get_running_loop().add_reader(sys.stdin, os._exit, 1)
        await asyncio.sleep(0.01)
    asyncio.run(watch())

    reading, writing = os.pipe()
    threading.Timer(0.01, lambda: (os.write(writing, bytes(300_000)), os.close(writing))).start()
    assert len(os.read(reading, 1) + os.fdopen(reading, "rb").read()) == 300_000

    assert all(reader.is_alive() for reader in readers)
    os._exit(0)
"""


def run_test(source, backend, **keys):
    keys = script("node.py", source, "{address}", test=True, **keys)
    path = scenario_file({"nodes": ["vm-01.example.test"], "program": keys}, duration="1ms")
    return run_file(path, on=backend, allow_commands=True)


@on_both
def test_reads_of_open_input_and_of_pipes_block_only_their_thread(backend):
    result = run_test(CONSOLE, backend, stdin="open")
    assert (result.app_errors, result.passed) == ((), True)


@on_both
def test_thread_that_crashes_at_the_end_of_input_fails_with_a_hint(cli, backend):
    source = "import threading; threading.Thread(target=input, args=['> ']).start()"
    path = scenario_file({"nodes": 1, "program": program(source)})
    done = cli("run", str(path), "--allow-commands", "--on", backend)
    words = " ".join(done.out.split())
    assert (done.status, "EOFError: EOF when" in words, "`stdin: open`" in words) == (1, True, True)


@on_both
@pytest.mark.skipif(sys.platform != "linux", reason="needs epoll")
def test_epoll_rejects_empty_input(backend):
    (error,) = run_test("import select; select.epoll().register(0)", backend).app_errors
    assert "PermissionError" in error.traceback


def test_loop_at_the_end_of_input_lets_time_pass_and_gets_a_hint():
    source = "import sys, time\ntime.sleep(1)\nwhile True: sys.stdin.readline()"
    with Simulation(1, program=program(source)) as sim:
        sim.run(until=1.02)
    assert "`stdin: open`" in str(sim.result().summary)


@pytest.mark.parametrize("name", ["10.0.0.2", "..", "a..b", "a./b", "a.*", "a." + "b" * 63])
def test_dotted_name_must_be_a_host_name(name):
    with pytest.raises(ConfigError, match="expected a name"):
        Simulation([name], program=program(""))


def test_traceback_shows_the_parts_of_swimnomad_that_a_program_calls():
    source = "from swimnomad.base.children import exit_text; exit_text(None)"
    assert "in exit_text" in run_test(source, "sim").app_errors[0].traceback
