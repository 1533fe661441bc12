"""What the programs in this directory use to report outcomes, and to follow their scenario.

The client asks for the scenario's faults by printing a member list. When they are in place, the
scenario kills the node `marker`, to which the client has a connection.
"""

import errno
import os
import socket
import time
from pathlib import Path

NAME = os.environ.get("NODE", "")


def say(*words):
    with Path(os.environ["OUTCOMES"], NAME).open("a") as file:
        print(*words, file=file)


def wait_for_outcome(node, text):
    path = Path(os.environ["OUTCOMES"], node)
    while not (path.exists() and text in path.read_text()):
        time.sleep(0.05)


def connect(host, port):
    """Connect as soon as the port is open."""
    while True:
        try:
            return socket.create_connection((host, port))
        except ConnectionRefusedError:
            time.sleep(0.05)


def outcome_of(function, *arguments):
    try:
        return function(*arguments)
    except socket.gaierror:
        return "gaierror"
    except OSError as error:
        return errno.errorcode.get(error.errno, "timed out")


def await_faults():
    with connect("marker", 1000) as marker:
        marker.recv(1)
        print("server is up")
        marker.recv(1)


def idle():
    while True:
        time.sleep(3600)


def run(client, server=idle):
    if NAME == "marker":
        with socket.create_server(("", 1000)) as listener, listener.accept()[0] as connection:
            connection.sendall(b"!")
            idle()
    if NAME == "server":
        server()
    else:
        client()
        print("server is up\nserver is down")
    idle()
