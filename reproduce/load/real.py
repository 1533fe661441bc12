"""Runs a case on real programs, in network namespaces with no route out."""

import json
import random
import re
import signal
import socket  # noqa: TID251
import statistics
import string
import subprocess
import time  # noqa: TID251 - real programs
from collections.abc import Iterator
from http.client import HTTPConnection
from pathlib import Path

from reproduce.load import cases
from reproduce.load.cases import CASES, WINDOW, Burst, Case, Figures, RingFault, Steady
from reproduce.testbed import Testbed
from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.live.hosts.network import inside, tcp_socket_on

WARM_UP = {"alertmanager": 60}
"""memberlist runs no push/pull in its first interval, which is 30 s in the other products."""
START_SPREAD = 5.0
"""The time over which nodes start, so that their probes and heartbeats have random phases."""
POLL_INTERVAL = 0.25
SILENCE_BYTES = 128
"""The size of a gossiped silence from `_send_silence` without its comment, to within 2 bytes."""
_RING_FLAGS = {
    "heartbeat_period": "ingester.heartbeat-period",
    "heartbeat_timeout": "ring.heartbeat-timeout",
    "num_tokens": "ingester.num-tokens",
}
_PROSE = Path(__file__).resolve().parents[2] / "docs" / "how-to" / "load.md"
_COUNTER = re.compile(r'packets (\d+) bytes (\d+).*"(\w+)"')
_rng = random.Random()


def measure(name: str) -> Figures:
    """Run a case once. Call this through `run_isolated`."""
    case = CASES[name]
    bed = Testbed(case.product, case.nodes)
    now = time.monotonic()
    for host, delay in enumerate(sorted(_rng.uniform(0, START_SPREAD) for _ in bed.hosts)):
        _sleep_until(now + delay)
        _start(bed, case, host)
    bed.wait_for_members(case.nodes)
    time.sleep(WARM_UP.get(case.product, 30))
    if isinstance(case, Steady):
        return _steady(bed, case)
    return _ring_fault(bed, case) if isinstance(case, RingFault) else _burst(bed, case)


def _start(bed: Testbed, case: Case, host: int) -> None:
    flags = []
    if case.product == "dskit" and not isinstance(case, Burst):
        flags = [f"-memberlist.join={other}:{bed.port}" for other in bed.hosts[1:]]
        for name, value in case.settings.items():
            flag = _RING_FLAGS.get(name, f"memberlist.{name.replace('_', '-')}")
            flags.append(f"-{flag}={str(value).lower()}")
    elif case.product == "memberlist" and isinstance(case, Steady):
        flags = [f"-{key}={value.removesuffix('B')}" for key, value in case.keys.items()]
        flags += [f"-nodes={case.nodes}", f"-join={','.join(bed.hosts)}"]
        if case.rate and not host:
            flags += [f"-update-every={1 / case.rate}s", f"-update-size={case.size}"]
    bed.start(host, *flags, name=f"node-{host + 1}")


def _sleep_until(moment: float) -> None:
    time.sleep(max(moment - time.monotonic(), 0))


def _connect(host: int, port: int, address: str = "127.0.0.1") -> HTTPConnection:
    """Connect over a host's loopback, which no fault affects."""
    connection = HTTPConnection(address, port)
    connection.sock = tcp_socket_on(host)
    connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
    connection.sock.connect((address, port))
    return connection


def _request(connection: HTTPConnection, method: str, path: str, body: str = "") -> str:
    connection.request(method, path, body, {"Content-Type": "application/json"})
    response = connection.getresponse()
    text = response.read().decode()
    assert response.status == 200, text
    return text


class _Traffic:
    """Counts what each host sends from or to the gossip port, from now on."""

    def __init__(self, bed: Testbed) -> None:
        self._hosts = range(len(bed.hosts))
        # Each rule matches one length of the headers, which its comment gives.
        kinds = [("udp", "", 28), *(("tcp", f"tcp doff {n}", 20 + 4 * n) for n in range(5, 16))]
        rules = [f'tcp dport {bed.port} tcp flags == syn counter comment "connections"']
        rules += [
            f'{protocol} {side} {bed.port} {match} counter accept comment "{headers}"'
            for protocol, match, headers in kinds
            for side in ("sport", "dport")
        ]
        chain = "\n".join(["type filter hook output priority 0;", *rules])
        for host in self._hosts:
            script = f"table ip sent {{\nchain output {{\n{chain}\n}}\n}}\n"
            subprocess.run([*inside(host), "nft", "-f", "-"], input=script, text=True, check=True)

    def means(self) -> tuple[float, float]:
        """Return the payload bytes and the TCP connections per host."""
        payload = connections = 0
        for host in self._hosts:
            listing = subprocess.check_output([*inside(host), "nft", "list", "ruleset"], text=True)
            for packets, size, comment in _COUNTER.findall(listing):
                if comment == "connections":
                    connections += int(packets)
                else:
                    payload += int(size) - int(packets) * int(comment)
        return payload / len(self._hosts), connections / len(self._hosts)


def _cpu_time(bed: Testbed) -> float:
    """Return the mean CPU time of the nodes but the first, which also serves the requests."""
    return statistics.mean(
        sum(int(path.read_text().split()[0]) for path in tasks.glob("*/schedstat")) / 1e9
        for host, process in bed.processes.items()
        if host and (tasks := Path(f"/proc/{process.pid}/task"))
    )


def _steady(bed: Testbed, case: Steady) -> Figures:
    start, traffic, cpu_before = time.monotonic(), _Traffic(bed), _cpu_time(bed)
    # The program on plain memberlist sends its updates by itself.
    for number in range(0 if case.product == "memberlist" else case.rate * WINDOW):
        _sleep_until(start + number / case.rate)
        _send_update(case)
    _sleep_until(start + WINDOW)
    cpu, (payload, connections) = _cpu_time(bed) - cpu_before, traffic.means()
    totals = {cases.BYTES: payload, cases.CONNECTIONS: connections, cases.CPU: 1000 * cpu}
    return {name: total / WINDOW for name, total in totals.items()}


def _random_text(length: int) -> str:
    return "".join(_rng.choices(string.ascii_letters + string.digits, k=length))


def _send_update(case: Steady) -> None:
    if case.product == "serf":
        command = ["serf", "event", "-coalesce=false", "deploy", _random_text(case.size)]
        subprocess.run([*inside(0), *command], check=True, stdout=subprocess.DEVNULL)
    elif case.product == "consul":
        _request(_connect(0, 8500), "PUT", "/v1/event/fire/deploy", _random_text(case.size))
    else:
        _send_silence(_connect(0, 9093), _random_text(case.size - SILENCE_BYTES))


def _send_silence(connection: HTTPConnection, comment: str) -> None:
    silence = {
        "matchers": [{"name": "instance", "value": _random_text(8), "isRegex": False}],
        "startsAt": "2000-01-01T00:00:00Z",
        "endsAt": "2100-01-01T00:00:00Z",
        "createdBy": "operator",
        "comment": comment,
    }
    _request(connection, "POST", "/api/v2/silences", json.dumps(silence))


def _comments(case: Burst) -> Iterator[str]:
    length = case.size - SILENCE_BYTES
    prose = " ".join(re.findall(r"[A-Za-z]+[.,]?", _PROSE.read_text(encoding="utf-8")))
    for _ in range(case.count):
        start = _rng.randrange(len(prose) - length)
        yield prose[start : start + length] if case.comment == "prose" else _random_text(length)


def _metric(page: str, name: str) -> float:
    return float(page.partition(f"\nalertmanager_{name} ")[2].partition("\n")[0])


def _burst(bed: Testbed, case: Burst) -> Figures:
    for address in bed.hosts if case.latency else ():
        delay = LinkFault(tuple(bed.hosts), "out", latency=Latency("constant", case.latency))
        bed.network.set_fault(address, "latency", delay)
    sender, *peers = (_connect(host, 9093) for host in range(case.nodes))
    comments, traffic, start = list(_comments(case)), _Traffic(bed), time.monotonic()
    for comment in comments:
        _send_silence(sender, comment)
    polled = sent = (start + time.monotonic()) / 2
    held, delays, page = [0] * len(peers), list[float](), ""
    while min(held) < case.count:
        before, polled = polled, time.monotonic()
        for number, peer in enumerate(peers):
            if held[number] < case.count:
                page = _request(peer, "GET", "/metrics")
                count = int(_metric(page, 'silences{state="active"}'))
                delays += [(before + polled) / 2 - sent] * (count - held[number])
                held[number] = count
        # Polling takes CPU time, so it slows down as the delays get longer.
        time.sleep(max(POLL_INTERVAL, (polled - start) / 20))
        if time.monotonic() >= start + WINDOW:
            break
    _sleep_until(start + WINDOW)
    delays += [float(WINDOW)] * (case.count * len(peers) - len(delays))
    size, messages = (
        _metric(page, f'cluster_messages_received{part}_total{{msg_type="update"}}')
        for part in ("_size", "")
    )
    assert abs(size / messages - case.size) <= 3, f"a silence has {size / messages} bytes"
    return {
        cases.HALF: delays[len(delays) // 2],
        cases.MOST: delays[len(delays) * 99 // 100],
        cases.BURST_BYTES: traffic.means()[0],
    }


def _ring_fault(bed: Testbed, case: RingFault) -> Figures:
    affected = range(case.nodes - case.affected, case.nodes)
    connections = [_connect(host, 3100, address) for host, address in enumerate(bed.hosts)]
    polled = connections[: affected.start] if case.step in ("kill", "pause") else connections
    time.sleep(_rng.uniform(0, START_SPREAD))
    start, unhealthy = time.monotonic(), list[float]()
    _set_fault(bed, case, affected, is_on=True)
    for number in range(1, round((case.length + case.aftermath) / POLL_INTERVAL)):
        _sleep_until(start + number * POLL_INTERVAL)
        if number * POLL_INTERVAL == case.length:
            _set_fault(bed, case, affected, is_on=False)
            polled = connections if case.step == "pause" else polled
        if any("UNHEALTHY" in _request(one, "GET", "/state") for one in polled):
            unhealthy.append(time.monotonic() - start)
    if not unhealthy:
        return {cases.UNHEALTHY: case.length + case.aftermath, cases.RECOVERED: 0}
    return {cases.UNHEALTHY: unhealthy[0], cases.RECOVERED: max(unhealthy[-1] - case.length, 0)}


def _set_fault(bed: Testbed, case: RingFault, hosts: range, *, is_on: bool) -> None:
    others = tuple(bed.hosts[: hosts.start])
    for host in hosts:
        if case.step == "pause":
            bed.processes[host].send_signal(signal.SIGSTOP if is_on else signal.SIGCONT)
        elif case.step == "kill" and is_on:
            bed.processes[host].kill()
        elif case.step == "kill":
            _start(bed, case, host)
    if case.step in ("partition", "loss"):
        one, other = (f"{{{{ {', '.join(side)} }}}}" for side in (others, bed.hosts[hosts.start :]))
        lost = f"numgen random mod 100 < {case.loss_percent}" if case.step == "loss" else ""
        links = (f"ip saddr {a} ip daddr {b} {lost}" for a, b in ((one, other), (other, one)))
        bed.drop(*(links if is_on else ()))
