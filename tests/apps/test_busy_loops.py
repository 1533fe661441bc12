"""Loops that never block. While they use simulated time, everything that is due happens."""

import asyncio
import signal
import socket
import threading
import time
from contextlib import suppress
from datetime import UTC, datetime

import pytest

from swimnomad import ExpectationFailed, Simulation
from swimnomad.features.apps.sim import scheduler
from swimnomad.features.apps.sim.hooks import socket_calls
from tests.apps.support import program, value_of

CALLS = {
    "time": lambda _: time.time(),
    "monotonic": lambda _: time.monotonic(),
    "perf_counter": lambda _: time.perf_counter(),
    "datetime": lambda _: datetime.now(UTC),
    "sendto": lambda sock: sock.sendto(b"ping", ("127.0.0.1", 9)),
}
each_call = pytest.mark.parametrize("call", CALLS.values(), ids=CALLS)


@each_call
def test_timer_and_packet_are_on_time_while_another_thread_spins(call):
    async def wait_for_ack():
        acks, sock = [], socket.socket(type=socket.SOCK_DGRAM)
        sock.bind(("127.0.0.1", 0))
        threading.Thread(target=lambda: acks.append(sock.recv(9))).start()
        start = time.monotonic()
        threading.Timer(0.01, sock.sendto, (b"ack", sock.getsockname())).start()
        while not acks:
            call(sock)
        return time.monotonic() - start

    assert 0.01 <= value_of(wait_for_ack) < 0.015


def spinning(call):
    async def main(name):
        sock = socket.socket(type=socket.SOCK_DGRAM)
        while True:
            call(sock)

    return Simulation(1, app=main)


@each_call
def test_simulation_closes_while_a_node_spins(call):
    with spinning(call) as sim:
        sim.run("10ms")
    assert sim.result().passed


@each_call
def test_endless_loop_fails_with_its_traceback(monkeypatch, call):
    monkeypatch.setattr(scheduler, "STEPS_MAX", 100)
    with pytest.raises(ExpectationFailed, match="busy loop"), spinning(call) as sim:
        sim.run("1s")
    assert "call(sock)" in sim.result().app_errors[0].traceback


def send_large(sock):
    with suppress(OSError):
        sock.sendto(bytes(60_000), ("127.0.0.1", 9))


def test_flood_fails_unless_the_sender_sleeps(monkeypatch):
    monkeypatch.setattr(socket_calls, "FLOOD_BYTES", 1 << 20)
    with pytest.raises(ExpectationFailed, match="1 MiB of UDP"), spinning(send_large) as sim:
        sim.run("1s")
    with spinning(lambda sock: (send_large(sock), time.sleep(0.01))) as sim:
        sim.run("1s")


@pytest.mark.live
@pytest.mark.usefixtures("workspace")
@pytest.mark.parametrize("call", ["datetime.datetime.now()", "sock.recv(1, socket.MSG_DONTWAIT)"])
def test_signal_reaches_a_program_that_spins(call):
    source = f"""
        import contextlib, datetime, signal, socket, sys, time
        signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopping"))
        sock = socket.socket(type=socket.SOCK_DGRAM)
        time.sleep(1)
        while True:
            with contextlib.suppress(BlockingIOError):
                {call}
    """
    with Simulation(1, program=program(source)) as sim:
        sim.leave("node-1", at=1.01)
        assert "stopping" in sim.logs()["node-1"]


@pytest.mark.parametrize("seed", range(4))
def test_signal_from_a_thread_is_handled_before_the_main_thread_continues(seed):
    async def interrupt():
        handled = []
        signal.signal(signal.SIGINT, lambda *_: handled.append(True))
        thread = threading.Thread(target=signal.raise_signal, args=[signal.SIGINT])
        thread.start()
        thread.join()
        return list(handled)

    assert value_of(interrupt, seed=seed) == [True]


def test_many_yields_between_pauses_are_no_busy_loop():
    async def main():
        for _ in range(3):
            for _ in range(40_000):
                await asyncio.sleep(0)
            await asyncio.sleep(0.1)
        return time.monotonic()

    assert value_of(main) < 2


def test_spinning_on_the_clock_ends():
    async def main():
        end = time.monotonic() + 0.002
        while time.monotonic() < end:
            pass
        return "ended"

    assert value_of(main) == "ended"
