"""Load for an HTTP server: kept connections that ask for one URL again and again.

`wrk` makes it if it is there; else a client of our own, which costs about as much as the server.
"""

import re
import selectors
import shutil
import socket
import subprocess
import time
import urllib.request
from dataclasses import dataclass
from urllib.parse import urlsplit

HEAD_BYTES_MAX = 1000


@dataclass
class Load:
    """What the clients saw: how many answers, and how many milliseconds these took to come."""

    answers: int
    per_second: float
    p50: float
    p99: float


def tool() -> str:
    """What makes the load here."""
    return "wrk" if shutil.which("wrk") else "a client of our own"


def make_load(url: str, connections: int, seconds: int) -> Load:
    """Ask for `url` on so many connections at a time.

    Raises:
        RuntimeError: If a request failed.
    """
    make = _load_of_wrk if shutil.which("wrk") else _own_load
    return make(url, connections, seconds)


def _load_of_wrk(url: str, connections: int, seconds: int) -> Load:
    command = ["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "--latency", url]
    text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    found = re.search(
        r"50%\s+(\S+).*99%\s+(\S+).*?(\d+) requests in.*Requests/sec:\s+(\S+)", text, re.DOTALL
    )
    if found is None or "Non-2xx" in text or "Socket errors" in text:
        raise RuntimeError(f"requests failed: {text}")
    p50, p99, answers, rate = found.groups()
    return Load(int(answers), float(rate), _milliseconds(p50), _milliseconds(p99))


def _milliseconds(text: str) -> float:
    for unit, factor in (("us", 1e-3), ("ms", 1.0), ("s", 1e3)):
        if text.endswith(unit):
            return float(text.removesuffix(unit)) * factor
    raise RuntimeError(f"wrk says {text!r} for a time")


class _Client:
    """One kept connection with one request under way. All answers must have the same body."""

    def __init__(self, url: str, body: bytes) -> None:
        parts = urlsplit(url)
        self.socket = socket.create_connection((parts.hostname, parts.port))
        self._request = f"GET {parts.path} HTTP/1.1\r\nHost: {parts.netloc}\r\n\r\n".encode()
        self._body = body
        self.ask()

    def ask(self) -> None:
        self._answer = b""
        self._asked = time.perf_counter()
        self.socket.sendall(self._request)

    def read(self) -> float | None:
        """Milliseconds that the answer took; None if it is not whole yet."""
        self._answer += self.socket.recv(65_536)
        if self._answer.endswith(self._body):
            return 1000 * (time.perf_counter() - self._asked)
        if len(self._answer) > len(self._body) + HEAD_BYTES_MAX:
            raise RuntimeError(f"an answer is not like the first: {self._answer!r}")
        return None


def _own_load(url: str, connections: int, seconds: int) -> Load:
    with urllib.request.urlopen(url) as answer:
        body = answer.read()
    took: list[float] = []
    clients: list[_Client] = []
    begin = time.perf_counter()
    try:
        with selectors.DefaultSelector() as selector:
            for _ in range(connections):
                clients.append(_Client(url, body))
                selector.register(clients[-1].socket, selectors.EVENT_READ, clients[-1])
            while time.perf_counter() < begin + seconds:
                for key, _ in selector.select(timeout=seconds):
                    if (milliseconds := key.data.read()) is not None:
                        took.append(milliseconds)
                        key.data.ask()
    finally:
        for client in clients:
            client.socket.close()
    if not took:
        raise RuntimeError(f"{url} did not answer within {seconds} s")
    took.sort()
    rate = len(took) / (time.perf_counter() - begin)
    return Load(len(took), rate, took[len(took) // 2], took[len(took) * 99 // 100])
