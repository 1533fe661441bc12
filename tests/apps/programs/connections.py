"""Connections between nodes during faults. The argument names the case."""

import gc
import socket
import sys
import time
from pathlib import Path

from node import await_faults, connect, idle, outcome_of, run, say, wait_for_outcome


def accept(count):
    listener = socket.create_server(("::", 9000), family=socket.AF_INET6, dualstack_ipv6=True)
    return [listener.accept() for _ in range(count)]


def kill():
    def server():
        (_idle, peer), (unread, _) = accept(2)
        say(peer[0].startswith("::ffff:"))
        unread.recv(1, socket.MSG_PEEK)
        unread.sendall(b"!")
        idle()

    def client():
        quiet, unread = connect("server", 9000), connect("server", 9000)
        unread.sendall(b"never read")
        unread.recv(1)
        await_faults()
        say(outcome_of(quiet.recv, 1), outcome_of(unread.recv, 1))
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.connect(("server", 9))
            udp.send(b"?")
            say(outcome_of(udp.recv, 1))

    run(client, server)


def one_way():
    def server():
        ((connection, _),) = accept(1)
        connection.sendall(b"!")
        say(connection.recv(100))
        connection.sendall(b"reply")
        idle()

    def client():
        connection = connect("server", 9000)
        connection.recv(1)
        await_faults()
        connection.sendall(b"request")
        wait_for_outcome("server", "request")
        connection.settimeout(1)
        say(outcome_of(connection.recv, 100))

    run(client, server)


def timeouts():
    def server():
        _connections = accept(2)
        idle()

    def client():
        probing, writing = connect("server", 9000), connect("server", 9000)
        await_faults()
        for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT):
            probing.setsockopt(socket.IPPROTO_TCP, option, 1)
        probing.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        writing.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 2000)
        start = time.monotonic()
        writing.sendall(b"lost")
        say(outcome_of(writing.recv, 1), 1.9 < time.monotonic() - start < 60)
        say(outcome_of(probing.recv, 1))

    run(client, server)


def port_after_restart():
    def server():
        started = Path(sys.argv[2], "started")
        listener = socket.socket()
        if started.exists():
            say(outcome_of(listener.bind, ("", 9000)))
        started.touch()
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("", 9000))
        listener.listen()
        say("listening")
        connection, _ = listener.accept()
        connection.sendall(b"!")
        idle()

    def client():
        connection = connect("server", 9000)
        connection.recv(1)
        await_faults()
        wait_for_outcome("server", "EADDRINUSE\nlistening")

    run(client, server)


def forgotten():
    def server():
        ((connection, _),) = accept(1)
        say(connection.recv(1))

    def client():
        assert gc.isenabled()
        cycle = [connect("server", 9000)]
        cycle.append(cycle)
        del cycle
        kept, done = [], Path(sys.argv[3], "server")
        while not done.exists():
            kept.append([[] for _ in range(100)])
            time.sleep(0.001)
        wait_for_outcome("server", "b''")

    run(client, server)


globals()[sys.argv[1]]()
