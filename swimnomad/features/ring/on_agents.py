"""Reads the ring of real programs, and sends each node a write and a read once per second."""

import math
from collections import defaultdict
from contextlib import suppress
from typing import NamedTuple

import httpx
import msgspec
import trio

from swimnomad.clusters.api import read_all
from swimnomad.clusters.program_node import ProgramNode
from swimnomad.errors import MalformedMessage
from swimnomad.features.ring.facts import SAMPLE_INTERVAL, START_TIME, RingSampled, RingView
from swimnomad.features.ring.keys import has_ring
from swimnomad.features.ring.rest import RingPart
from swimnomad.features.ring.settings import REQUESTS, Request, ring_settings
from swimnomad.live.runtime.nurseries import plain_nursery, run_for_each
from swimnomad.products.launch import RingSource
from swimnomad.products.state.dskit import entries_on_page
from swimnomad.products.state.views import RingEntry
from swimnomad.scenario.backends.agents.backend import AgentsBackend
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster

ANSWER_TIME = 2.0
"""Seconds after which a request has failed. This is Mimir's own timeout for an ingester."""
SERIES_PER_PAIR = 4
"""The series in a write for each pair of nodes, so that one of them needs any two ingesters."""
SERIES_MIN = 50
ROUNDS = 8
"""The number of rounds until a series is written again. A late write would be out of order."""


class _Answers(NamedTuple):
    """What one node has answered in one round."""

    entries: list[RingEntry]
    succeeded: dict[Request, float]
    """The time at which each successful request was answered."""
    has_slow_read: bool


class RealRing(FeaturePart[AgentsBackend]):
    """Implements `RingSampling`."""

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        launcher = cluster.main_program.launcher
        return has_ring(cluster) and bool(launcher and launcher.ring)

    def __init__(self, backend: AgentsBackend) -> None:
        super().__init__(backend)
        self._nodes, self._settings = backend.facts.nodes, ring_settings(backend.spec.agent_values)
        ingesters = backend.spec.definition.ingesters
        self._can_reads_stall = bool(ingesters and ingesters.hedging_flag)
        self._failing_until: dict[tuple[str, Request], float] = {}
        """The time of each node's first success after its last failure; infinite before that."""

    async def open(self) -> None:
        if not capabilities(self._backend.name).is_attached:  # Its data must not change.
            self._backend.parts.append(RingPart(self._backend.stream, self._backend.spec))
            self.sample_ring()

    def sample_ring(self) -> None:
        self._backend.watch.keep_running(self._sample_forever)

    async def _sample_forever(self) -> None:
        """Start a round every second. Each is reported after the same delay, and so in order."""
        async with plain_nursery() as nursery:
            number = 0
            while True:
                nursery.start_soon(self._sample, number := number + 1)
                await trio.sleep(SAMPLE_INTERVAL)

    async def _sample(self, number: int) -> None:
        backend, nodes, answers = self._backend, self._nodes, dict[str, _Answers]()

        async def ask(name: str) -> None:
            node = backend.fleet.roster.nodes[name]
            assert node.program.launcher is not None
            assert node.program.launcher.ring is not None
            if found := await self._ask(node, node.program.launcher.ring, number):
                answers[name] = found

        sent = backend.now
        await run_for_each(ask, list(nodes.with_life("running")))
        await backend.wait_until(sent + ANSWER_TIME)
        # A node that was stopped or paused meanwhile has failed its requests for another reason.
        faults = backend.facts.faults.since(sent)
        hit = {
            name
            for one in faults
            if one.kind.silences and one.start >= sent
            for name in one.nodes or ()
        }
        self._emit({name: its for name, its in answers.items() if name not in hit}, sent)

    async def _ask(self, node: ProgramNode, source: RingSource, number: int) -> _Answers | None:
        count = max(SERIES_MIN, SERIES_PER_PAIR * self._nodes.count**2 // 2)
        labels = f"swimnomad,node={node.name},round={number % ROUNDS}"
        lines = "".join(f"{labels},series={series} value=1\n" for series in range(count))
        requests = {source.page: "", source.write: lines, source.read: ""}
        replies: dict[str, tuple[float, bytes]] = {}
        unanswered: set[str] = set()

        async def send(url: str) -> None:
            method, headers = "POST" if requests[url] else "GET", {"Accept": "application/json"}
            with (
                trio.move_on_after(ANSWER_TIME) as limit,
                suppress(httpx.HTTPError, MalformedMessage),
            ):
                async with node.client.stream(
                    method, node.url_of(url, {}), content=requests[url], headers=headers
                ) as response:
                    body = await read_all(response.aiter_bytes())
                if response.is_success:
                    replies[url] = self._backend.now, body
            if limit.cancelled_caught:
                unanswered.add(url)

        sent = self._backend.now
        await run_for_each(send, list(requests))
        shown, page = replies.get(source.page, (math.inf, b""))
        # A program that is starting accepts connections, and answers them later, in any order.
        is_starting = sent - self._nodes.started.get(node.name, 0.0) < START_TIME
        if is_starting and shown - sent >= SAMPLE_INTERVAL / 2:
            return None
        try:
            entries = entries_on_page(page)
        except msgspec.DecodeError:
            return None
        urls = dict(zip(REQUESTS, (source.write, source.read), strict=True))
        succeeded = {request: replies[url][0] for request, url in urls.items() if url in replies}
        # With an odd factor, writes fail exactly when reads lack their quorum.
        lacks_quorum = "writes" not in succeeded and self._settings.replication_factor % 2
        if is_slow := self._can_reads_stall and source.read in unanswered and not lacks_quorum:
            succeeded["reads"] = sent
        return _Answers(entries, succeeded, is_slow)

    def _is_failing(self, name: str, request: Request, answers: _Answers, sent: float) -> bool:
        """Return whether a request was sent in an outage, which lasts until one succeeds."""
        key, answered = (name, request), answers.succeeded.get(request)
        if answered is None or self._failing_until.get(key) == math.inf:
            self._failing_until[key] = math.inf if answered is None else answered
        return sent + SAMPLE_INTERVAL / 2 < self._failing_until.get(key, 0.0)

    def _emit(self, answers: dict[str, _Answers], sent: float) -> None:
        numbers = self._nodes.numbering.numbers
        observers: dict[tuple[tuple[int, ...], tuple[Request, ...]], int] = defaultdict(int)
        failures, oldest_age = dict.fromkeys(REQUESTS, 0), 0.0
        for name, its in answers.items():
            failed = [one for one in REQUESTS if self._is_failing(name, one, its, sent)]
            states: dict[str | None, int] = defaultdict(int)
            for entry in its.entries:
                if entry.id in numbers and entry.state not in (None, "PENDING"):  # It has tokens.
                    states[entry.state] |= 1 << numbers[entry.id]
                    oldest_age = max(oldest_age, 0.0 if entry.is_unhealthy else entry.age or 0.0)
            listed = sum(states.values())
            copy = listed, states["UNHEALTHY"], states["JOINING"], states["LEAVING"]
            observers[copy, tuple(failed)] |= 1 << numbers[name]
            for request in failed:
                failures[request] |= 1 << numbers[name]
        views = [RingView(nodes, *copy) for (copy, _), nodes in observers.items()]
        now, slow_reads = self._backend.now, sum(its.has_slow_read for its in answers.values())
        self._backend.stream.emit(
            RingSampled(
                now, self._settings, views, oldest_age + now - sent, failures, sent, slow_reads
            )
        )
