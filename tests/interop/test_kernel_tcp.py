"""Under packet loss, a simulated TCP ping takes as long as one through the Linux kernel."""

import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.live.hosts.isolation import end_with_the_command, isolated
from swimnomad.live.hosts.network import HostNetwork, address_of, inside
from swimnomad.protocol.swim.effects import OpenStream, WriteStream
from swimnomad.protocol.swim.inputs import StreamReceived
from swimnomad.sim.network import Link
from swimnomad.sim.world import World
from tests.sim.sim_toys import Command, outbound, two_hosts

LOSS, PINGS, PORT = 0.2, 1000, 7946
DEADLINE = 0.95
"""Seconds; long enough to retransmit data twice, too short to retransmit a SYN."""


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.needs("namespaces", "ip", "nft")
def test_tcp_ping_success_rate_matches_kernel():
    root = Path(__file__).resolve().parents[2]
    with subprocess.Popen(
        isolated(__name__, "network"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=root
    ) as sandbox:
        real = int(sandbox.stdout.read()) / PINGS
    simulated = sum(map(is_answered_in_simulator, range(PINGS))) / PINGS
    print(f"Linux {real:.0%}, simulator {simulated:.0%}")
    assert simulated == pytest.approx(real, abs=0.12)  # eight standard errors


def is_answered_in_simulator(seed):
    world = World(seed)
    world.network.default_link = Link(loss=LOSS)
    client, client_core, server, server_core = two_hosts(world)
    client.give(Command((OpenStream(outbound(1), server.address, b"ping"),)))
    if world.run_while(lambda: not server_core.times(StreamReceived), DEADLINE):
        server.give(Command(tuple(WriteStream(stream, b"ack") for stream in server.streams)))
        world.run_until(DEADLINE)
    return bool(client_core.times(StreamReceived))


async def serve():
    async def answer(stream):
        with suppress(trio.BrokenResourceError):
            await stream.receive_some()
            await stream.send_all(b"ack")

    listeners = await trio.open_tcp_listeners(PORT, host=address_of(1))
    print("ready", flush=True)
    await trio.serve_listeners(answer, listeners)


async def ping_repeatedly():
    answers = []

    async def ping():
        with trio.move_on_after(DEADLINE):
            async with await trio.open_tcp_stream(address_of(1), PORT) as stream:
                await stream.send_all(b"ping")
                answers.append(await stream.receive_some())

    async with trio.open_nursery() as nursery:
        for _ in range(PINGS):
            nursery.start_soon(ping)
            await trio.sleep(0.005)
    print(answers.count(b"ack"))


def connect_hosts():
    end_with_the_command()
    network = HostNetwork(2)
    for host in network.hosts:
        network.set_fault(host, "loss", LinkFault(direction="in", loss=LOSS))
    program = sys.executable, "-m", __spec__.name
    server = subprocess.Popen([*inside(1), *program, "server"], stdout=subprocess.PIPE)
    server.stdout.readline()
    subprocess.run([*inside(0), *program, "client"], check=True)


if __name__ == "__main__":
    if sys.argv[-1] == "network":
        connect_hosts()
    else:
        trio.run(serve if sys.argv[-1] == "server" else ping_repeatedly)
