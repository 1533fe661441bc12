"""An application's C code cannot open a real socket, while the test that runs it still can."""

import asyncio
import ctypes
import os
import signal
import socket
import sys
import threading
from pathlib import Path

import pytest

from swimnomad import Simulation
from swimnomad.errors import UsageError
from swimnomad.features.apps.sim import confinement
from swimnomad.features.apps.sim.confinement import UNCONFINED_VARIABLE
from tests.apps.support import value_of

pytestmark = [
    pytest.mark.skipif(sys.platform != "linux", reason="needs seccomp"),
    pytest.mark.usefixtures("workspace"),
]
REAL_KILL = (signal.pthread_kill,)  # In a tuple, where the simulator cannot replace it.
APP = """
import ctypes

def real_socket():
    return ctypes.CDLL(None).socket(2, 1, 0)

AT_IMPORT = real_socket()

async def main(name):
    assert (AT_IMPORT, real_socket()) == (-1, -1)
"""


def can_open_real_socket(family=socket.AF_INET):
    libc = ctypes.CDLL(None)
    descriptor = libc.socket(family, socket.SOCK_STREAM, 0)
    return descriptor >= 0 and libc.close(descriptor) == 0


@pytest.mark.parametrize("family", [socket.AF_INET, socket.AF_UNIX])
def test_function_and_its_threads_are_confined_but_not_the_test(family):
    async def main():
        return can_open_real_socket(family), await asyncio.to_thread(can_open_real_socket, family)

    assert value_of(main) == (False, False)
    assert can_open_real_socket(family)


@pytest.mark.parametrize("seeds", [(), ("--seeds", "1..2", "--jobs", "1")])
def test_app_of_a_command_is_confined_from_its_import_on(cli, seeds):
    Path("real_sockets.py").write_text(APP)
    Path("s.yaml").write_text("{cluster: {nodes: 2}, duration: 1s}")
    outcome = cli("run", "s.yaml", "--app", "real_sockets:main", *seeds)
    assert outcome.status == 0, outcome
    assert can_open_real_socket()


def test_function_is_refused_without_confinement_unless_that_is_allowed(monkeypatch):
    async def main():
        return can_open_real_socket()

    monkeypatch.setattr(confinement, "_SOCKET_CALLS", {})
    with pytest.raises(UsageError, match=f"set {UNCONFINED_VARIABLE}=1"):
        value_of(main)
    monkeypatch.setenv(UNCONFINED_VARIABLE, "1")
    assert value_of(main)


def test_program_is_refused_without_confinement_unless_that_is_allowed(monkeypatch):
    Path("sitecustomize.py").write_text(
        "from swimnomad.features.apps.sim import confinement\nconfinement._SOCKET_CALLS.clear()"
    )
    Path("node.py").write_text("import time\ntime.sleep(99)")
    path = os.pathsep.join([str(Path.cwd()), *sys.path])
    program = {"command": [sys.executable, "node.py"], "env": {"PYTHONPATH": path}}
    with (
        pytest.raises(UsageError, match=f"set {UNCONFINED_VARIABLE}=1"),
        Simulation(1, program=program) as sim,
    ):
        sim.run("1s")
    monkeypatch.setenv(UNCONFINED_VARIABLE, "1")
    with Simulation(1, program=program) as sim:
        sim.run("1s")
        assert sim.nodes == {"node-1": "running"}


def test_thread_of_a_function_ends_with_its_simulation():
    async def main():
        return threading.current_thread()

    assert not value_of(main).is_alive()


def test_ctrl_c_during_a_turn_interrupts_the_caller_and_unwinds_the_function():
    unwound = []

    async def main(name):
        try:
            REAL_KILL[0](threading.main_thread().ident, signal.SIGINT)
            await asyncio.sleep(60)
        finally:
            unwound.append(name)

    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt), Simulation(1, app=main) as sim:
            sim.run("1s")
    finally:
        signal.signal(signal.SIGINT, previous)
    assert unwound == ["node-1"]
