"""Calls on the loopback of one node. Each function's outcome is reported under its name."""

import _thread
import asyncio
import fcntl
import os
import queue
import select
import selectors
import signal
import socket
import struct
import threading
import time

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
def write_until_error():
    one, other = connected()
    other.close()
    for _ in range(5000):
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


def udp():
    sock = socket.socket(type=socket.SOCK_DGRAM)
    sock.bind((HOST, 0))
    return sock


def errors_of(*functions):
    names = set()
    for function in functions:
        try:
            names.add(repr(outcome_of(function)))
        except (TypeError, ValueError) as error:
            names.add(type(error).__name__)
    return " ".join(sorted(names))


@call
def wrong_types():
    return errors_of(
        lambda: udp().sendto(b"x", [HOST, 9]),
        lambda: udp().sendto(b"x", (HOST, 9, "id")),
        lambda: udp().sendto(b"x", (HOST, 9.0)),
        lambda: udp().sendto(b"x", (None, 9)),
        lambda: udp().sendto(b"x"),
        lambda: udp().recv(None),
        lambda: udp().recv_into(b"x"),
        lambda: select.select(["x"], [], []),
        lambda: signal.signal(signal.SIGTERM, None),
    )


@call
def wrong_values():
    return errors_of(
        lambda: udp().recv(-1),
        lambda: udp().recv_into(bytearray(1), 2),
        lambda: select.select([], [], [], -0.001),
        lambda: threading.Lock().acquire(timeout=-0.001),
        lambda: queue.SimpleQueue().get(timeout=-0.001),
        lambda: signal.signal(0, print),
    )


@call
def rejected_by_the_kernel():
    return errors_of(lambda: signal.signal(signal.SIGKILL, print), lambda: udp().shutdown(7))


@call
def blocking_calls_are_complete():
    (one, other), data, sizes = connected(), bytes(8_000_000), []
    writer = threading.Thread(target=lambda: sizes.extend([one.send(data), one.sendmsg([data])]))
    writer.start()
    received = other.recv_into(bytearray(2 * len(data)), 0, socket.MSG_WAITALL)
    writer.join()
    return sizes, received


@call
def timeout_of_sendall_is_total():
    one, other = connected()

    def read_slowly():
        while other.recv(1 << 20):
            time.sleep(0.02)

    threading.Thread(target=read_slowly, daemon=True).start()
    one.settimeout(0.2)
    one.sendall(bytes(60_000_000))


@call
def udp_shutdown():
    sock = udp()
    threading.Timer(0.01, outcome_of, (sock.shutdown, socket.SHUT_RDWR)).start()
    return sock.recvfrom(1), outcome_of(sock.shutdown, 0), outcome_of(sock.sendto, b"", (HOST, 9))


@call
def empty_reads():
    one, _other = connected()
    return one.recv(0), one.recv_into(bytearray())


@call
def socket_as_descriptor():
    one, other = connected()
    return os.write(one.fileno(), b"x"), os.read(other.fileno(), 9)


@call
def interface_address():
    reply = fcntl.ioctl(udp(), 0x8915, struct.pack("256s", b"eth0"))
    return socket.inet_ntoa(reply[20:24]) == socket.gethostbyname(socket.gethostname())


@call
def end_of_pipe():
    reading, writing = os.pipe()
    os.close(writing)
    return select.select([reading], [], [], 0)[0] == [reading]


@call
def epoll_takes_turns():
    one, other = udp(), udp()
    with select.epoll() as poller:
        poller.register(one)
        poller.register(other)
        first, second = poller.poll(0, 1), poller.poll(0, 1)
    return len(first), first != second


@call
def interrupt_main():
    handled = []
    signal.signal(signal.SIGUSR1, lambda *_: handled.append("handled"))
    _thread.interrupt_main(signal.SIGUSR1)
    return handled


def client():
    for function in CALLS:
        say(function.__name__, outcome_of(function))


if __name__ == "__main__":
    run(client)
