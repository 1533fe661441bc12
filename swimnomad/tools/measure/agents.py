"""Read network coordinates from swimnomad agents (over HTTP) and Serf agents (over RPC).

The distance between two coordinates estimates the typical round-trip time, even for nodes that
never probed each other. Coordinates carry no information about packet loss or jitter.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import combinations
from typing import Any, Protocol
from urllib.parse import quote

from swimnomad.base.latency import DELAY_MAX, Latency
from swimnomad.base.values import Value
from swimnomad.clusters.observing.http_sources import AgentSource, nomad_members
from swimnomad.clusters.observing.serf_source import SerfSource
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.errors import UsageError
from swimnomad.nomad.api.answers import RoundTrips
from swimnomad.protocol.serf.coordinates import (
    DIMENSIONS,
    ERROR_MAX,
    Coordinate,
    distance,
    is_valid,
)
from swimnomad.scenario.spec.network import LinkSpec, NetworkSpec
from swimnomad.scenario.spec.targets import is_name
from swimnomad.tools.measure.measurement import Measurement, distribution, rounded
from swimnomad.tools.measure.sites import group_nodes, trip_between

NODES_MAX = 100
"""Maximum number of nodes to query per agent; larger clusters are sampled."""


class Estimates(Value, frozen=True):
    """An agent's round-trip time estimates in seconds, keyed by sorted pairs of node names."""

    trips: Mapping[tuple[str, str], float]
    regions: Mapping[str, str]
    """The region of each node that advertises one."""


class CoordinateSource(Protocol):
    """An agent that provides network coordinates."""

    address: str

    async def estimate(self) -> Estimates:
        """Query the agent for its round-trip time estimates.

        Raises:
            Unavailable: If the agent does not respond or has coordinates disabled.
        """
        ...


class AgentEstimates(AgentSource):
    """A swimnomad agent as a source of coordinates."""

    async def estimate(self) -> Estimates:
        """Fetch the estimates, with one request per node."""
        first = await self.get("/v1/swimnomad/rtt", RoundTrips)
        names = _some([first.node, *first.rtt_ms])
        trips: dict[tuple[str, str], float] = {}
        for name in names:
            path = f"/v1/swimnomad/rtt?node={quote(name, safe='')}"
            found = first if name == first.node else await self.get(path, RoundTrips)
            for other, trip_ms in found.rtt_ms.items():
                if other in names and other != name:
                    trips[min(name, other), max(name, other)] = trip_ms / 1000
        members = await nomad_members(self)
        return Estimates(trips, {one.name: one.region for one in members if one.region})


class SerfEstimates(SerfSource):
    """A Serf agent as a source of coordinates."""

    async def estimate(self) -> Estimates:
        """Fetch the coordinates, with one request per live member."""
        async with self._connected() as connection:
            listed = await connection.ask("members")
            try:
                members = [one for one in listed[b"Members"] or () if one[b"Status"] == b"alive"]
                regions = {
                    one[b"Name"].decode(): (one[b"Tags"] or {}).get(b"region", b"").decode()
                    for one in members
                }
                found = {
                    name: _read_coordinate(await connection.ask("get-coordinate", Node=name))
                    for name in _some(list(regions))
                }
            except TypeError, KeyError, AttributeError, ValueError:
                raise Unavailable("the response is not valid Serf RPC") from None
        known = {name: place for name, place in found.items() if place is not None}
        return estimates_between(known, regions)


def estimates_between(
    coordinates: Mapping[str, Coordinate], regions: Mapping[str, str]
) -> Estimates:
    """Return the distances between nodes, ignoring invalid and initial coordinates."""
    usable = [
        name
        for name, one in coordinates.items()
        if len(one.vec) == DIMENSIONS and is_valid(one) and one.error < ERROR_MAX
    ]
    trips = {
        (one, other): min(distance(coordinates[one], coordinates[other]), DELAY_MAX)
        for one, other in combinations(_some(sorted(usable)), 2)
    }
    return Estimates(trips, {name: region for name, region in regions.items() if region})


def _some(names: Sequence[str]) -> list[str]:
    """Return an evenly spaced sample of at most `NODES_MAX` names."""
    step = max(len(names) / NODES_MAX, 1.0)
    return [names[int(place * step)] for place in range(min(len(names), NODES_MAX))]


def _read_coordinate(answer: Any) -> Coordinate | None:  # noqa: ANN401 - untrusted input
    """Decode a coordinate; return None if it is missing."""
    if not answer[b"Ok"]:
        return None
    place = answer[b"Coord"]
    vec = tuple(float(one) for one in place[b"Vec"])
    rest = (float(place[name]) for name in (b"Error", b"Adjustment", b"Height"))
    return Coordinate(vec, *rest)


def describe_estimates(found: Sequence[tuple[str, Estimates]]) -> Measurement:
    """Derive a network description from the agents' round-trip time estimates.

    Args:
        found: Each agent's address and estimates. The first estimate for a pair of nodes wins.

    Raises:
        UsageError: If there is no estimate for any pair of nodes.
    """
    trips: dict[tuple[str, str], float] = {}
    regions: dict[str, str] = {}
    for _, estimates in found:
        trips = {**estimates.trips, **trips}
        regions = {**estimates.regions, **regions}
    names = list(dict.fromkeys(name for pair in trips for name in pair))
    agents = ", ".join(address for address, _ in found)
    if not names:
        text = "fewer than two nodes have coordinates; new nodes get them after their first probes"
        raise UsageError(f"{agents}: {text}, and Consul lists only those that the token may read")
    groups = group_nodes(names, trips)
    sites = dict(zip(_site_names(groups, regions), groups, strict=True))
    near = [trip for group in groups for trip in _trips(trips, combinations(group, 2))]
    links = []
    for (one, first), (other, second) in combinations(sites.items(), 2):
        between = _trips(trips, ((a, b) for a in first for b in second))
        if between:
            middle = rounded(sorted(between)[len(between) // 2] / 2)
            links.append(LinkSpec(between=(one, other), latency=Latency("constant", middle)))
    network = NetworkSpec(
        latency=distribution(Counter(trip / 2 for trip in near)) if near else None,
        links=tuple(links),
        sites={name: len(group) for name, group in sites.items()} if len(groups) > 1 else {},
    )
    notes = [
        f"Coordinates for {len(names)} nodes from {agents}. Latency is half the round-trip time.",
        "Coordinates give the typical delay between nodes, but not jitter, loss or stalls.",
    ]
    if len(groups) > 1:
        notes += [
            f"{name}: {', '.join(group[:5])}{' …' if len(group) > 5 else ''}"
            for name, group in sites.items()
        ]
    return Measurement(network, tuple(notes))


def _trips(trips: Mapping[tuple[str, str], float], pairs: Iterable[tuple[str, str]]) -> list[float]:
    found = (trip_between(trips, one, other) for one, other in pairs)
    return [trip for trip in found if trip is not None]


def _site_names(groups: Sequence[Sequence[str]], regions: Mapping[str, str]) -> list[str]:
    """Name each group after the region that it matches exactly, or `site-N` otherwise."""
    named: list[str] = []
    for number, group in enumerate(groups, 1):
        region, *others = {regions.get(name, "") for name in group}
        outside = {regions.get(name, "") for one in groups if one is not group for name in one}
        is_own = is_name(region) and region.isprintable() and not others and region not in outside
        named.append(region if is_own else f"site-{number}")
    return named
