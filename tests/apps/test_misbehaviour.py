"""Applications that hang, hide errors, print, or try to leave the simulation."""

import asyncio
import logging
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import anyio
import pytest

import swimnomad
from swimnomad import ExpectationFailed, Simulation
from swimnomad.features.apps.sim import scheduler, watchdog
from tests.apps.support import value_of
from tests.cli.cli_support import CommandLine


def failure_of(function, **options):
    """Return the only error of a node that calls an async function."""

    async def main(name):
        await anyio.sleep(1)
        await function()

    with Simulation(1, app=main, **options) as sim:
        with pytest.raises(ExpectationFailed, match="node-1 at 1 s"):
            sim.run("1m")
        (error,) = sim.result().app_errors
    return error


@pytest.mark.parametrize(
    "call",
    [
        lambda: subprocess.run(["true"]),
        lambda: os.system("true"),
        lambda: socket.socket(socket.AF_UNIX),
        lambda: os.kill(os.getppid(), 0),
        lambda: signal.alarm(1),
        lambda: socket.SocketType(),
        # These arguments are invalid, so that the real functions could not change this machine.
        lambda: socket.sethostname(None),
        lambda: time.clock_settime(None, None),
        lambda: swimnomad.join().start(),
    ],
)
def test_refusal_fails_the_run_even_if_it_is_caught(library, call):
    async def swallow():
        with suppress(BaseException):
            call()

    error = failure_of(swallow, app_loop=library)
    assert "not simulated" in error.error
    assert "in swallow" in error.traceback


def test_refusal_names_the_way_out_for_the_calling_framework():
    async def reload():
        exec("import os; os.system('true')", {"__name__": "django.utils.autoreload"})

    assert "not simulated; pass --noreload, or" in failure_of(reload).error


def test_subinterpreter_is_refused():
    async def read_clock():
        from concurrent.futures import InterpreterPoolExecutor

        InterpreterPoolExecutor().submit(time.time).result()

    assert "subinterpreters are not simulated" in failure_of(read_clock).error


@pytest.mark.live
def test_socket_from_outside_the_simulation_cannot_send():
    async def send():
        real.send(b"leak")

    with socket.socket(type=socket.SOCK_DGRAM) as real:
        real.bind(("127.0.0.1", 0))
        real.connect(real.getsockname())
        assert "real sockets" in failure_of(send).error


REAL_LOCK = (threading.Lock(),)  # In a tuple, where the simulator cannot replace it.


def spin():
    while True:
        abs(0)


def spin_and_catch():
    while True:
        with suppress(BaseException):
            spin()


def deadlock():
    with (lock := threading.Lock()), lock:
        pass


def deadlock_in_c():
    with REAL_LOCK[0], REAL_LOCK[0]:
        pass


def hanging(monkeypatch, function):
    # This restores the value after the test, even if the function below never returns.
    monkeypatch.setattr(watchdog, "HANG_SECONDS", watchdog.HANG_SECONDS)

    async def hang():
        with monkeypatch.context() as patch:  # Only for this turn, to spare the healthy ones.
            patch.setattr(watchdog, "HANG_SECONDS", 0.3)
            function()

    return hang


@pytest.mark.real_clock
@pytest.mark.parametrize("function", [spin, spin_and_catch, deadlock, deadlock_in_c])
def test_hang_fails_with_the_traceback(monkeypatch, library, function):
    error = failure_of(hanging(monkeypatch, function), app_loop=library)
    assert error.error.startswith("Hang: ")
    assert f"in {function.__name__}" in error.traceback


@pytest.mark.real_clock
def test_hang_in_a_worker_thread_fails_with_its_traceback(monkeypatch):
    async def main(name):
        await asyncio.to_thread(int)  # Starting the first thread may take a while.
        await asyncio.sleep(1)
        monkeypatch.setattr(watchdog, "HANG_SECONDS", 0.3)
        await asyncio.to_thread(spin)

    with Simulation(1, app=main) as sim:
        with pytest.raises(ExpectationFailed, match="Hang"):
            sim.run("2s")
        assert "in spin" in sim.result().app_errors[0].traceback


@pytest.mark.real_clock
def test_hang_is_found_outside_the_main_thread(monkeypatch):
    with ThreadPoolExecutor() as pool:
        assert "in spin" in pool.submit(failure_of, hanging(monkeypatch, spin)).result().traceback


@pytest.mark.parametrize("is_blocking", [False, True])
@pytest.mark.parametrize("seconds", [1e-9, 1e-6])
def test_tiny_sleeps_fail_with_the_traceback(monkeypatch, library, seconds, is_blocking):
    async def poll():
        while True:
            if is_blocking:
                time.sleep(seconds)  # noqa: ASYNC251
            else:
                await anyio.sleep(seconds)

    monkeypatch.setattr(scheduler, "STEPS_MAX", 100)
    error = failure_of(poll, app_loop=library)
    assert "busy loop" in error.error
    assert "in poll" in error.traceback


def test_exception_that_cannot_be_printed_fails_the_run():
    class UnprintableError(RuntimeError):
        def __str__(self):
            raise RuntimeError

    async def fail():
        raise UnprintableError

    assert failure_of(fail).error == "UnprintableError: <exception str() failed>"


def plain_factory(loop, coro, **options):
    return asyncio.Task(coro, loop=loop, **options)


@pytest.fixture(params=["eager", "custom"])
def task_factory(request):
    if request.param == "custom":
        return plain_factory
    return asyncio.eager_task_factory


def test_task_factory_does_not_hide_exceptions(task_factory):
    async def worker():
        raise KeyError

    async def main():
        asyncio.get_running_loop().set_task_factory(task_factory)
        _kept = asyncio.create_task(worker())  # noqa: RUF006
        await asyncio.Future()

    assert failure_of(main).error == "KeyError"


def test_task_factory_keeps_the_order_of_cancellations(task_factory):
    ended = []

    async def child(number):
        try:
            await asyncio.Future()
        finally:
            ended.append(number)

    async def main(name):
        asyncio.get_running_loop().set_task_factory(task_factory)
        async with asyncio.TaskGroup() as tasks:
            for number in range(20):
                tasks.create_task(child(number))

    Simulation(1, app=main).leave("node-1")
    assert ended == list(range(20))


def test_application_cannot_take_over_ctrl_c():
    async def main():
        signal.signal(signal.SIGINT, print)

    before = signal.getsignal(signal.SIGINT)
    value_of(main)
    assert signal.getsignal(signal.SIGINT) is before


def test_invalid_log_format_is_reported_and_the_run_continues():
    async def main(name):
        logging.getLogger("shop").info("%d", "x")

    with Simulation(1, app=main) as sim:
        assert "--- Logging error ---" in sim.logs()["node-1"]
        assert sim.result().passed


NOISY = r"""
import asyncio, logging, sys, swimnomad
print("at import")
handler = logging.StreamHandler(sys.stdout)

async def main(name):
    import imported_late
    print("hello", imported_late.WORD, "\x1b[2J")
    handler.handle(logging.makeLogRecord({"msg": "own handler"}))
    sys.stderr.buffer.write(b"bytes")
    async with swimnomad.join(["node-1"], name="\x1b[2J" + name):
        await asyncio.Future()
"""


def test_output_is_escaped_in_the_log_and_the_import_path_is_restored(
    capsys, monkeypatch, tmp_path
):
    monkeypatch.chdir(tmp_path)
    Path("noisy.py").write_text(NOISY)
    Path("imported_late.py").write_text("WORD = 'world'")
    Path("case.yaml").write_text("{cluster: {nodes: 2}, duration: 1s}")
    path = list(sys.path)
    options = "--app", "noisy:main", "--json", "-", "--logs", "logs"
    assert CommandLine(capsys, monkeypatch)("run", "case.yaml", *options).json()["passed"]
    log = Path("logs/node-1.log").read_text()
    for line in ("stdout: hello world", "stdout: own handler", "stderr: bytes"):
        assert line in log
    assert "\x1b" not in log
    assert sys.path == path
