"""Checks whether servers reach each other, which a new election requires.

Followers send each other no Raft messages, so their Raft state does not show that. Nomad and
swimnomad can pass a request on to another server. Consul cannot, but it counts its gossip probes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import permutations
from typing import NamedTuple

from swimnomad.base.prose import plural
from swimnomad.clusters.state.reader import StateReader
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.state.probe_counts import METRICS_INTERVAL, ProbeCounts, has_probed_all
from swimnomad.products.state.views import NodeView

STALE_INTERVALS = 2
"""Number of metrics intervals that began before they were watched: the one that an agent shows at
first, and the one that is under way then."""


class Link(NamedTuple):
    """Whether one server reaches another."""

    works: bool | None
    """None if that is unknown."""
    problem: str = ""
    """Unless it works, a clause that says what was seen."""
    remedy: str = ""
    """If it is unknown, a sentence that says what would decide it."""
    is_pending: bool = False
    """Whether nothing speaks against it, and further readings can prove it."""


Links = Mapping[tuple[str, str], Link]
"""The links by the URLs of their source and their target."""


class LinkChecker:
    """Checks the links between the servers of one cluster, once in each reading."""

    def __init__(self, reader: StateReader) -> None:
        assert reader.product.api is not None
        self._reader, self._api = reader, reader.product.api
        self._urls: list[str] = []
        self._intervals: dict[str, list[ProbeCounts]] = defaultdict(list)
        """The consecutive metrics intervals of each server, since the servers last changed."""

    async def check(self, servers: Sequence[NodeView]) -> Links:
        """Return the link from each of these servers to each other one.

        Pass no servers for a reading in which they need no check, so that old evidence expires.
        """
        urls = [server.url for server in servers]
        if urls != self._urls:
            self._urls = urls
            self._intervals.clear()
        links: dict[tuple[str, str], Link] = {}

        async def relay(pair: tuple[NodeView, NodeView]) -> None:
            source, target = pair
            links[source.url, target.url] = await self._relay(source, target)

        async def count(source: NodeView) -> None:
            is_counted = await self._read_probe_counts(source)
            for target in (server for server in servers if server is not source):
                links[source.url, target.url] = (
                    _judge_probes(source, target, self._intervals[source.url])
                    if is_counted
                    else _without_metrics(source)
                )

        if self._api.relay_path:
            await run_for_each(relay, list(permutations(servers, 2)))
        elif len(servers) > 1:
            await run_for_each(count, servers)
        return links

    async def _relay(self, source: NodeView, target: NodeView) -> Link:
        """Make one server open a stream to the RPC port of another."""
        requests = self._reader.requests_to(source)
        is_answered = await requests.relay(self._api.relay_path, target.id)
        if is_answered is not None:
            problem = "" if is_answered else f"{source.name} gets no RPC reply from {target.name}"
            return Link(is_answered, problem)
        path = self._api.relay_path.partition("?")[0]
        return Link(
            None,
            f"{source.name} did not pass on a request to {target.name}"
            f" ({requests.gaps[-1].problem})",
            f"Allow {path} on the servers, which needs {self._api.paths[self._api.relay_path]}.",
        )

    async def _read_probe_counts(self, server: NodeView) -> bool:
        """Add a server's latest metrics interval, and return whether it counts probes and acks."""
        assert self._api.read_probe_counts is not None
        counts = await self._api.read_probe_counts(self._reader.requests_to(server), server)
        if counts is None:
            return False
        intervals = self._intervals[server.url]
        if intervals and intervals[-1].start == counts.start:
            intervals.pop()
        elif intervals and intervals[-1].start + METRICS_INTERVAL != counts.start:
            intervals.clear()
        intervals.append(counts)
        return True


def _without_metrics(server: NodeView) -> Link:
    return Link(
        None,
        f"the metrics of {server.name} do not show its gossip probes",
        "Allow /v1/agent/metrics on the servers, which needs agent:read, and do not filter out"
        " `memberlist.probeNode` or `serf.coordinate.adjustment-ms`.",
    )


def _judge_probes(source: NodeView, target: NodeView, intervals: Sequence[ProbeCounts]) -> Link:
    """Judge a link by the source's probes. The counts do not say which member has missed one."""
    for index in range(len(intervals[-1].pools)):
        if has_probed_all(_answered_intervals(intervals, index, target.host), index):
            return Link(True)
    fresh = intervals[STALE_INTERVALS:]
    probes = sum(interval.probes for interval in fresh)
    missed = sum(max(interval.probes - interval.direct_acks, 0) for interval in fresh)
    if missed:
        return Link(
            None,
            f"{source.name} got no direct ack for {missed:,} of {plural(probes, 'gossip probe')}",
            "Run `swimnomad diagnose` on the servers' logs to find the link that fails. If the"
            " loss is only occasional, use a longer --wait.",
        )
    return Link(
        None,
        f"{source.name} was not watched for long enough to have probed every other server",
        "Use a longer --wait.",
        is_pending=True,
    )


def _answered_intervals(
    intervals: Sequence[ProbeCounts], pool_index: int, host: str
) -> list[ProbeCounts]:
    """Return the last intervals in which a host was in a pool, and each probe got a direct ack."""
    answered: list[ProbeCounts] = []
    listed_for = 0
    for interval in intervals:
        listed_for = listed_for + 1 if host in interval.pools[pool_index].server_hosts else 0
        if listed_for > STALE_INTERVALS and interval.direct_acks == interval.probes > 0:
            answered.append(interval)
        else:
            answered.clear()
    return answered
