"""A test run that is ended by a signal stops its agents, and starts no further test."""

import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from swimnomad.live.runtime.processes import OwnProcess, mark_of
from tests.live.live_support import fresh_hosts

pytestmark = [
    pytest.mark.live,
    pytest.mark.real_clock,
    pytest.mark.skipif(os.name != "posix", reason="sends POSIX signals"),
]

LIMIT = 120
TESTS = """
import socket, pathlib, trio
from swimnomad.live.cluster.spec import ClusterSpec
from tests.live.live_support import local_processes

async def test_with_agent():
    spec = ClusterSpec(1, base={base!r})
    async with trio.open_nursery(), local_processes(spec, pathlib.Path.cwd()) as cluster:
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.sendto(str(cluster.stored.processes["s1"].mark.pid).encode(), {address!r})
        await trio.sleep(600)

def test_next():
    pathlib.Path("continued").touch()
"""


def start_pytest(directory, workers):
    (directory / "pytest.ini").write_text("[pytest]\ntrio_mode = true\n")
    return subprocess.Popen(
        [sys.executable, "-m", "pytest", "-p", "tests.signals", f"-n{workers}"],
        cwd=directory,
        env={**os.environ, "PYTHONPATH": str(Path(__file__).parent.parent)},
        process_group=0,
    )


@pytest.mark.parametrize(("name", "workers"), [("SIGTERM", 0), ("SIGTERM", 1), ("SIGHUP", 1)])
def test_signal_to_process_group_stops_agents_and_run(tmp_path, request, name, workers):
    number = signal.Signals[name]
    if signal.getsignal(number) is signal.SIG_IGN:
        pytest.skip(f"{name} is ignored, as under nohup")
    with socket.socket(type=socket.SOCK_DGRAM) as receiver:
        receiver.bind(("127.0.0.1", 0))
        receiver.settimeout(LIMIT)
        source = TESTS.format(base=fresh_hosts(1), address=receiver.getsockname())
        (tmp_path / "test_interrupted.py").write_text(source)
        with start_pytest(tmp_path, workers) as run:
            try:
                agent = OwnProcess(mark_of(int(receiver.recv(32))))
                request.addfinalizer(lambda: agent.signal(signal.SIGKILL))
                os.killpg(run.pid, number)
                run.wait(LIMIT)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(run.pid, signal.SIGKILL)
    assert not agent.is_running
    assert not (tmp_path / "continued").exists()
    assert run.returncode == pytest.ExitCode.INTERRUPTED
