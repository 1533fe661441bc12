"""TCP, UDP and name lookup between simulated nodes."""

import asyncio
import errno
import http.client
import random
import socket
import time
from contextlib import suppress

import anyio
import pytest

from swimnomad.features.apps.sim.net.messages import WINDOW_BYTES
from tests.apps.support import pair, value_of


async def echo_server(host="0.0.0.0"):
    async def echo(stream):
        async with stream:
            with suppress(anyio.BrokenResourceError):
                async for data in stream:
                    await stream.send(data)

    async with await anyio.create_tcp_listener(local_host=host, local_port=80) as listener:
        await listener.serve(echo)


def test_large_transfer_survives_loss_a_partition_and_a_replay(library):
    data, received = random.Random(1).randbytes(3_000_000), []

    async def client():
        async def send():
            await stream.send(data)
            await stream.send_eof()

        async with (
            await anyio.connect_tcp("server", 80) as stream,
            anyio.create_task_group() as tasks,
        ):
            tasks.start_soon(send)
            received.append(b"".join([chunk async for chunk in stream]))

    network = {"loss": "5%", "latency": "100ms"}
    with pair(echo_server, client, app_loop=library, network=network) as sim:
        sim.partition("server", at="3s", duration="10s")
        sim.run("9s")
        assert not received
        sim.logs()  # Simulates the run again, with the connection open.
        sim.run(until=lambda: received)
        result = sim.result()
    assert received == [data]
    assert (result.bytes, result.app_messages, result.app_bytes) == (0, 1, 2 * len(data))


def test_full_buffer_blocks_the_writer_until_the_reader_resumes(library):
    sent = []

    async def client():
        async with await anyio.connect_tcp("server", 80) as stream:
            for _ in range(400):
                await stream.send(bytes(1024))
                sent.append(1024)

    with pair(echo_server, client, app_loop=library) as sim:
        sim.pause("server", at="0.5s", duration="10s")
        sim.run("9s")
        assert sum(sent) == WINDOW_BYTES
        sim.run("2s")
        assert len(sent) == 400


@pytest.mark.parametrize(
    ("step", "outcome", "seconds"),
    [("kill", b"", 0), ("pause", TimeoutError, 29), ("partition", TimeoutError, 29)],
)
def test_fault_ends_a_read(step, outcome, seconds):
    seen = []

    async def client():
        with socket.create_connection(("server", 80), timeout=30) as sock:
            try:
                seen.append(sock.recv(1))
            except OSError as error:
                seen.append(type(error))
        seen.append(round(time.monotonic()))

    with pair(echo_server, client) as sim:
        getattr(sim, step)("server", at="2s")
        sim.run("1m")
        assert seen == [outcome, 2 + seconds]


@pytest.mark.parametrize(
    ("bound", "target", "is_cut_off", "error"),
    [
        ("0.0.0.0", ("server", 80), False, 0),
        ("server", ("10.0.0.1", 80), False, 0),
        ("127.0.0.1", ("server", 80), False, errno.ECONNREFUSED),
        ("0.0.0.0", ("127.0.0.1", 80), False, errno.ECONNREFUSED),
        ("0.0.0.0", ("server", 81), False, errno.ECONNREFUSED),
        ("0.0.0.0", ("server", 81), True, errno.ETIMEDOUT),
    ],
)
def test_connect_reaches_only_the_bound_address(bound, target, is_cut_off, error):
    errors = []

    async def client():
        with socket.socket() as sock:
            errors.append(sock.connect_ex(target))

    with pair(lambda: echo_server(bound), client) as sim:
        if is_cut_off:
            sim.partition("server")
        sim.run("3m")
    assert errors == [error]


def test_loopback_ignores_link_faults_and_is_not_counted(simulate):
    replies = []

    async def main(name):
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(echo_server)
            await anyio.sleep(1)
            for host in ("localhost", name):
                async with await anyio.connect_tcp(host, 80) as stream:
                    await stream.send(host.encode())
                    replies.append(await stream.receive())

    with simulate(1, app=main) as sim:
        sim.loss("100%")
        sim.run("2s")
        assert (replies, sim.result().app_bytes) == ([b"localhost", b"node-1"], 0)


@pytest.mark.parametrize(("fault", "copies"), [(None, 1), ("loss", 0), ("duplicate", 2)])
def test_link_faults_apply_to_udp(library, fault, copies):
    packets = []

    async def server():
        async with await anyio.create_udp_socket(local_host="0.0.0.0", local_port=53) as sock:
            while True:
                packets.append(await sock.receive())

    async def client():
        async with await anyio.create_connected_udp_socket("server", 53) as sock:
            await sock.send(b"query")

    with pair(server, client, app_loop=library) as sim:
        if fault:
            getattr(sim, fault)("100%")
        sim.run("2s")
    assert packets == [(b"query", ("10.0.0.2", 32768))] * copies


def test_names_resolve_before_their_node_starts_and_follow_it(simulate):
    addresses = []

    async def main(name):
        assert socket.gethostname() == socket.getfqdn() == name
        with pytest.raises(socket.gaierror):
            await anyio.getaddrinfo("database.invalid", 80)
        addresses.append((await anyio.getaddrinfo("node-2", 80))[0][4][0])
        await anyio.sleep_forever()

    with simulate(2, app=main) as sim:
        sim.restart("node-2", address="new", at="1s")
    assert addresses == ["10.0.0.2", "10.0.0.2", "10.0.0.3"]


def test_port_is_in_use_until_its_socket_closes():
    async def bind():
        with socket.create_server(("", 80)), pytest.raises(OSError, match="in use"):
            socket.create_server(("127.0.0.1", 80))
        with socket.create_server(("127.0.0.1", 80)) as sock:
            return sock.getsockname()

    assert value_of(bind) == ("127.0.0.1", 80)


def test_blocking_client_works_in_to_thread():
    bodies = []

    async def reply(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.0 200 OK\r\n\r\nhello")
        writer.close()

    def get():
        connection = http.client.HTTPConnection("server")
        connection.request("GET", "/")
        bodies.append(connection.getresponse().read())

    with pair(lambda: asyncio.start_server(reply, port=80), lambda: asyncio.to_thread(get)) as sim:
        sim.run("2s")
    assert bodies == [b"hello"]


@pytest.mark.live
def test_real_listener_on_loopback_is_not_reached():
    async def connect():
        with socket.socket() as sock:
            return sock.connect_ex(real.getsockname())

    with socket.create_server(("127.0.0.1", 0)) as real:
        assert value_of(connect) == errno.ECONNREFUSED


def test_headline_of_a_service_without_members_is_not_about_membership():
    async def client():
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.sendto(b"hello", ("server", 9))

    with pair(anyio.sleep_forever, client) as sim:
        sim.run("5s")
        result = sim.result()
    assert result.headline == "The nodes sent each other 5 bytes."
    assert not result.facts
