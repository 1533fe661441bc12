"""A cluster without sockets, which answers the real prober's packets in virtual time."""

import random
from contextlib import asynccontextmanager
from types import SimpleNamespace

import trio
import trio.testing

from swimnomad.base.names import Address, address_at, ip_of_host
from swimnomad.protocol.wire.codec import decode_untrusted, encode
from swimnomad.protocol.wire.messages import (
    Ack,
    IndirectPing,
    Nack,
    NodeRecord,
    NodeState,
    Ping,
    PushPull,
)
from swimnomad.tools.probe import prober, streams
from swimnomad.tools.probe.pinger import Pinger
from swimnomad.tools.probe.prober import survey_cluster
from swimnomad.tools.probe.request import read_request
from swimnomad.tools.probe.result import ProbeResult
from swimnomad.tools.probe.survey import Reply

US = "us"
PORT = 7946


class FakeCluster:
    """Members `n1`, `n2` and so on, at addresses reserved for benchmarks. `US` is the prober."""

    def __init__(self, monkeypatch):
        self.random = random.Random(1)
        self.hosts = {}
        self.advertised = {}
        self.lists = {}
        """Per-member overrides of the member list; the default is all members."""
        self.states = {}
        self.tcp = {}
        """Per-member overrides of the TCP reply; the default reply is the member list."""
        self.loss = lambda source, target: 0.0
        self.delay = lambda source, target: 0.001
        self.lag = lambda name: 0.0
        """Seconds until a member's process next runs."""
        self.user_state = b"secret user state"
        self.mtu = {}
        self.requests = []
        """Time, address and message for each packet the prober sent."""
        cluster = self

        @asynccontextmanager
        async def listening(pinger, seed, port):
            async with trio.open_nursery() as cluster._nursery:
                yield
                cluster._nursery.cancel_scope.cancel()

        async def send(pinger, packet, address):
            cluster._receive(pinger, packet, address)

        monkeypatch.setattr(Pinger, "listening", listening)
        monkeypatch.setattr(Pinger, "_send_udp", send)
        monkeypatch.setattr(Pinger, "_write", send)
        monkeypatch.setattr(streams, "ask", self._ask)
        monkeypatch.setattr(streams, "connect", None)
        monkeypatch.setattr(prober, "random", SimpleNamespace(Random=lambda: random.Random(1)))
        # trio shuffles runnable tasks, and their order decides which packets are lost.
        monkeypatch.setattr(trio._core._run, "_ALLOW_DETERMINISTIC_SCHEDULING", True)
        monkeypatch.setattr(trio._core._run, "_r", random.Random(1))

    def grow(self, size):
        self.hosts = {f"n{n + 1}": f"198.18.{n // 200}.{n % 200 + 1}" for n in range(size)}
        return self

    def cut(self, side, others):
        ends = {(a, b) for a in side for b in others}
        self.loss = lambda source, target: (source, target) in ends or (target, source) in ends

    def survey(self, request, progress=lambda _: None):
        clock = trio.testing.MockClock(autojump_threshold=0)
        return trio.run(survey_cluster, request, progress, clock=clock)

    def probe(self, *names, product="serf", **options):
        request = read_request(
            [self.hosts[one] for one in names or ["n1"]], product=product, **options
        )
        self.observed = self.survey(request)
        return ProbeResult(self.observed, request)

    def touched(self):
        """Return the hosts that the prober contacted, or asked a member to contact."""
        targets = {one.target_ip for *_, one in self.requests if isinstance(one, IndirectPing)}
        hosts = {address.host for _, address, _ in self.requests}
        return hosts | {address_at(ip, PORT).host for ip in targets}

    def _at(self, address):
        return next((name for name, host in self.hosts.items() if host == address.host), None)

    def _passes(self, source, target):
        return target is not None and self.random.random() >= self.loss(source, target)

    async def _ask(self, address, message, keyring, label, *, is_dskit):
        self.requests.append((trio.current_time(), address, message))
        name = self._at(address)
        if name is None or self.loss(US, name) == 1:
            await trio.sleep(streams.TIMEOUT)
            return Reply("timeout")
        if name in self.tcp:
            return Reply(self.tcp[name])
        if isinstance(message, Ping):
            return Reply("ok" if message.node in ("", name) else "closed")
        records = (
            NodeRecord(
                one,
                1,
                ip_of_host(self.advertised.get(one) or self.hosts[one]),
                PORT,
                None,
                None,
                NodeState.ALIVE if one == name else self.states.get(one, NodeState.ALIVE),
            )
            for one in self.lists.get(name, self.hosts)
        )
        return streams.reply_of(PushPull(False, tuple(records), self.user_state))

    def _receive(self, pinger, packet, address):
        message, name = decode_untrusted(packet), self._at(address)
        self.requests.append((trio.current_time(), address, message))
        if not self._passes(US, name) or len(packet) + 28 > self.mtu.get(name, 1500):
            return
        reply, delay, target = (
            Ack(message.sequence),
            2 * self.delay(US, name) + self.lag(name),
            name,
        )
        if isinstance(message, IndirectPing):
            target = self._at(Address(address_at(message.target_ip, PORT).host, PORT))
            is_prompt = target == message.node and self.lag(target) < 0.5
            if is_prompt and self._passes(name, target) and self._passes(target, name):
                delay += 2 * self.delay(name, target) + self.lag(target)
            else:
                reply, delay = Nack(message.sequence), delay + 0.5
        elif message.node not in ("", name):
            return

        async def answer():
            await trio.sleep(delay)
            pinger._deliver(encode(reply))

        if self._passes(name, US):
            self._nursery.start_soon(answer)


def causes(result):
    return [" ".join([finding.cause, *finding.nodes]) for finding in result.findings]
