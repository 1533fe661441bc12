"""Calls on the loopback of one node. Each function's outcome is reported under its name."""

import asyncio
import fcntl
import os
import select
import selectors
import socket
import struct
import threading

from node import outcome_of, run, say

HOST = "127.0.0.1"
CALLS = []
call = CALLS.append


def listener(backlog=8):
    sock = socket.socket()
    sock.bind((HOST, 0))
    sock.listen(backlog)
    return sock


def connected():
    with listener() as server:
        return socket.create_connection(server.getsockname()), server.accept()[0]


def unused_address(kind=socket.SOCK_STREAM):
    with socket.socket(type=kind) as sock:
        sock.bind((HOST, 0))
        return sock.getsockname()


def readable(sock):
    select.select([sock], [], [])
    return sock


def after_reset():
    one, other = connected()
    other.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    other.close()
    return readable(one)


@call
def half_close():
    one, other = connected()
    one.shutdown(socket.SHUT_WR)
    other.sendall(other.recv(1) + b"late")
    return one.recv(9)


@call
def write_after_close():
    one, other = connected()
    other.close()
    readable(one).send(b"x")
    hang_up = select.poll()
    hang_up.register(one, 0)
    hang_up.poll()
    one.send(b"x")


@call
def close_with_unread_data():
    one, other = connected()
    one.send(b"x")
    readable(other).close()
    one.recv(1)


@call
def shutdown_after_reset():
    after_reset().shutdown(socket.SHUT_RDWR)


@call
def peer_after_reset():
    after_reset().getpeername()


@call
def connect_again():
    address, sock = unused_address(), socket.socket()
    first = outcome_of(sock.connect, address)
    with socket.create_server(address):
        return first, sock.connect(address)


@call
def unconnected():
    return outcome_of(socket.socket().send, b"x"), outcome_of(socket.socket().recv, 1)


@call
def full_backlog():
    server, clients = listener(1), [socket.socket() for _ in range(3)]
    for client in clients[:2]:
        client.connect(server.getsockname())
    clients[2].settimeout(0.2)
    return os.strerror(clients[2].connect_ex(server.getsockname()))


@call
def bind_errors():
    server = listener()
    taken, foreign = server.getsockname(), ("192.0.2.1", 0)
    return outcome_of(socket.socket().bind, taken), outcome_of(socket.socket().bind, foreign)


@call
def bind_in_time_wait():
    one, other = connected()
    address = other.getsockname()
    other.close()
    readable(one).close()
    socket.socket().bind(address)


@call
def shared_port():
    address = unused_address()
    servers = [socket.create_server(address, reuse_port=True) for _ in range(2)]
    with socket.create_connection(address):
        return len(select.select(servers, [], [])[0])


@call
def write_before_reading():
    one, _other = connected()
    one.settimeout(30)
    return one.sendall(bytes(1_000_000))


@call
def user_timeout_on_closed_window():
    one, _other = connected()
    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 500)
    one.sendall(bytes(30_000_000))


@call
def duplicate():
    one, other = connected()
    copy = one.dup()
    one.close()
    copy.sendall(b"open")
    return other.recv(9)


@call
def nonblocking_descriptor():
    one, _other = connected()
    fcntl.fcntl(one, fcntl.F_SETFL, fcntl.fcntl(one, fcntl.F_GETFL) | os.O_NONBLOCK)
    one.recv(1)


@call
def udp_to_closed_port():
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.connect(unused_address(socket.SOCK_DGRAM))
        sock.send(b"x")
        sock.recv(1)


@call
def udp_sizes():
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.bind((HOST, 0))
        sock.sendto(b"abcdef", sock.getsockname())
        data, _, flags, _ = sock.recvmsg(2)
        too_large = outcome_of(sock.sendto, bytes(65_508), sock.getsockname())
        return data, flags == socket.MSG_TRUNC, too_large


@call
def ipv6_only():
    with socket.create_server(("::", 0), family=socket.AF_INET6) as server:
        port = server.getsockname()[1]
        peer = socket.create_connection(("::1", port)).getpeername()[0]
        return peer, outcome_of(socket.create_connection, (HOST, port))


@call
def lookups():
    (found,) = socket.getaddrinfo(HOST, 80, type=socket.SOCK_STREAM, flags=socket.AI_CANONNAME)
    return found[3:], outcome_of(socket.getaddrinfo, HOST, "no-such-service")


@call
def own_pipe():
    reading, writing = os.pipe()
    threading.Timer(0.1, os.write, (writing, b"x")).start()
    with selectors.DefaultSelector() as selector:
        selector.register(reading, selectors.EVENT_READ)
        return len(selector.select())


@call
def duplicated_pipe():
    reading, writing = os.pipe()
    threading.Timer(0.1, os.write, (writing, b"x")).start()
    return len(select.select([os.dup(reading)], [], [])[0])


@call
def timer_at_the_same_instant():
    async def main():
        loop = asyncio.get_running_loop()
        deadline = loop.time() + 0.1
        while loop.time() <= deadline:  # noqa: ASYNC110
            await asyncio.sleep(deadline - loop.time())
        return "expired"

    return asyncio.run(main())


def client():
    for function in CALLS:
        say(function.__name__, outcome_of(function))


if __name__ == "__main__":
    run(client)
