"""Measures the traffic of a run as a rate, so that runs on different backends are comparable.

Totals would not be: a real run takes seconds longer to start and stop, and the counters of a killed
process are lost. Only the nodes that ran the whole time are therefore counted, unless the
backend has only the totals of its pool. If `broadcast` steps have sent updates for a while, only
that time counts, because the wait for the last deliveries would dilute it.
"""

from collections.abc import Sequence

from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.facts.queues import LoadSent
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.results.result import Load
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.backend import Backend, PoolTraffic, Usage, ability, run_to_end
lazy from swimnomad.sim.cpu_limit import estimated_cpu, is_mostly_udp

UPDATES_TIME_MIN = 5.0
"""The seconds for which updates must be sent for the traffic to be measured in that time."""


class TrafficMeter:
    """Measures the traffic between two points in time."""

    def __init__(self, backend: Backend, stream: EventStream, cluster: ScenarioCluster) -> None:
        self._backend, self._facts, self._cluster = backend, stream.facts, cluster
        self._start = 0.0
        self._before: dict[str, Usage] = {}
        self._pool_before: tuple[Usage, float] | None = None
        self._last_update: float | None = None
        self._during_updates: Load | None = None
        stream.listen(LoadSent, self._on_updates)

    async def begin(self) -> None:
        """Start the measurement."""
        if isinstance(self._backend, PoolTraffic):
            self._pool_before = self._backend.pool_traffic()
        else:
            self._before = await self._backend.usage()
        self._start = self._backend.now

    async def end(self) -> Load | None:
        """Return the load since `begin`; None if it was not called, or no node ran throughout."""
        return self._during_updates or await self._load()

    def _on_updates(self, event: LoadSent) -> None:
        if self._last_update is None:
            run_to_end(self.begin())
        elif event.last_sent <= self._last_update:
            return
        self._last_update = event.last_sent
        if event.last_sent >= self._start + UPDATES_TIME_MIN:
            self._during_updates = run_to_end(self._load())

    async def _load(self) -> Load | None:
        if self._pool_before is not None:
            before, since = self._pool_before
            total, node_seconds = ability(self._backend, PoolTraffic).pool_traffic()
            count = len(self._facts.nodes.with_life("running"))
            return self._mean([(total, before)], count, node_seconds - since)
        elapsed = self._backend.now - self._start
        if not self._before or elapsed <= 0:
            return None
        running = set(self._facts.nodes.running) - self._facts.nodes.ended.keys()
        usage = await self._backend.usage()
        pairs = [(usage[name], was) for name, was in self._before.items() if name in running]
        return self._mean(pairs, len(pairs), elapsed * len(pairs))

    def _mean(
        self, pairs: Sequence[tuple[Usage, Usage]], nodes: int, seconds: float
    ) -> Load | None:
        """Return the rates from pairs of a later and an earlier reading, and the node-seconds."""
        if not seconds:
            return None

        def rate(counter: str) -> float | None:
            readings = [(getattr(now, counter), getattr(was, counter)) for now, was in pairs]
            if any(None in reading for reading in readings):
                return None
            return float(sum(now - was for now, was in readings) / seconds)

        messages, size, connections = rate("messages"), rate("bytes") or 0.0, rate("connections")
        return Load(
            nodes=nodes,
            messages=messages,
            bytes=size,
            added_bytes=rate("added_bytes") or 0.0,
            connections=connections,
            cross_zone_bytes=rate("cross_zone_bytes"),
            cpu=self._cpu(messages, size, connections or 0.0) if messages else None,
            stream_bytes=rate("stream_bytes"),
            update_bytes=rate("update_bytes") or None,
        )

    def _cpu(self, messages: float, size: float, connections: float) -> float | None:
        """Return the estimate for these rates; None where it has not matched a real program."""
        cluster, is_simulated = self._cluster, capabilities(self._backend.name).is_simulated
        if not (is_simulated and cluster.definition.has_cpu_estimate):
            return None
        swim = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
        cpu = estimated_cpu(messages, swim)
        # The estimate assumes that every message is read at once, which a throttled node cannot do.
        keeps_up = cpu <= self._facts.nodes.lowest_cpu_limit
        return cpu if keeps_up and is_mostly_udp(messages, size, connections) else None
