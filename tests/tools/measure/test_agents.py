"""Network descriptions from the agents' network coordinates."""

from collections.abc import Mapping, Sequence
from typing import Any

import httpx
import pytest
import trio
import trio.testing

from swimnomad.base.latency import Latency
from swimnomad.base.names import Address
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.errors import UsageError
from swimnomad.live.ipc.codec import pack
from swimnomad.protocol.serf.coordinates import estimates
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.spec.network import LinkSpec, NetworkSpec, Observed
from swimnomad.tools.measure import agents
from swimnomad.tools.measure.agents import (
    AgentEstimates,
    Estimates,
    SerfEstimates,
    describe_estimates,
)
from swimnomad.tools.measure.measurement import Measurement, combine
from swimnomad.tools.measure.sites import group_nodes
from tests.live.http.http_support import server, several

NETWORK = """
cluster: {nodes: 12, profile: lan, start: converged, overrides: {coordinates: true}}
network:
  latency: 0.4ms
  sites: {a: 2, b: 1}
  links: [{between: [a, b], latency: 30ms}]
duration: 150s
expect: [{false-positives: 0}]
"""


def test_simulated_latencies_are_recovered_from_coordinates() -> None:
    run = simulated_run(load_text(NETWORK), 1, NO_JOURNAL)
    backend = run.backend
    backend.complete(Player(run).play())
    core = backend.cluster.core("node-1")
    assert core is not None
    known = core.serf.coordinates
    assert known is not None
    trips = {
        (one, other): trip
        for one in known
        for other, trip in estimates(known, one).items()
        if one < other
    }
    network = describe_estimates([("node-1", Estimates(trips, {}))]).network
    assert network.sites == {"site-1": 8, "site-2": 4}
    assert network.latency is not None
    assert network.latency.quantile(0.5) == pytest.approx(0.0004, rel=0.7)
    [link] = network.links
    assert link.between == ("site-1", "site-2")
    assert link.latency is not None
    assert link.latency.a == pytest.approx(0.03, rel=0.1)


def table(places: Mapping[str, float]) -> dict[tuple[str, str], float]:
    """Return the round-trip times between nodes on a line."""
    return {(a, b): abs(places[a] - places[b]) for a in places for b in places if a < b}


@pytest.mark.parametrize(
    ("places", "groups"),
    [
        ({"a": 0.0, "b": 0.001, "c": 0.0015}, [["a", "b", "c"]]),
        ({"a": 0.0, "b": 0.001, "c": 0.080, "d": 0.0012}, [["a", "b", "d"], ["c"]]),
        ({"a": 0.0, "b": 0.02, "c": 0.045, "d": 0.06}, [["a", "b", "c", "d"]]),
        (
            {"a": 0.0, "b": 0.0001, "c": 0.08, "d": 0.0801, "e": 0.2},
            [["a", "b"], ["c", "d"], ["e"]],
        ),
        ({"a": 0.0}, [["a"]]),
    ],
    ids=["one site", "two", "scattered", "three", "one node"],
)
def test_sites_are_created_only_for_distinct_clusters(
    places: dict[str, float], groups: Sequence[Sequence[str]]
) -> None:
    assert [sorted(one) for one in group_nodes(list(places), table(places))] == groups


def test_site_is_named_after_its_region() -> None:
    trips = table({"a": 0.0, "b": 0.0001, "c": 0.08})
    regions = {"a": "eu", "b": "eu", "c": "us"}
    assert list(describe_estimates([("x", Estimates(trips, regions))]).network.sites) == [
        "eu",
        "us",
    ]
    regions = {"a": "eu", "b": "eu", "c": "u\ns"}
    found = describe_estimates([("x", Estimates(trips, regions))])
    assert list(found.network.sites) == ["eu", "site-2"]


def test_missing_coordinates_are_an_error() -> None:
    with pytest.raises(UsageError, match="agent-1: fewer than two nodes have coordinates"):
        describe_estimates([("agent-1", Estimates({}, {}))])


async def test_swimnomad_agent_is_queried_for_all_coordinates(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    _, (first, _) = await several(server(1), server(2))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(first.app)) as http:
        found = await AgentEstimates(http, "http://127.0.61.1:4646").estimate()
        assert list(found.trips) == [("s1.global", "s2.global")]
        assert found.regions == {"s1.global": "global", "s2.global": "global"}
        monkeypatch.setattr(agents, "NODES_MAX", 1)
        assert not (await AgentEstimates(http, "http://127.0.61.1:4646").estimate()).trips


class FakeSerf:
    """A fake that answers Serf RPC requests in order."""

    def __init__(self, answers: Sequence[object]) -> None:
        self._answers = list(answers)

    async def ask(self, command: str, **_: object) -> Any:
        answer = self._answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer


def place(x: float, error: float = 0.1) -> dict[bytes, object]:
    vec = [x, *[0.0] * 7]
    coordinate = {b"Vec": vec, b"Error": error, b"Adjustment": 0.0, b"Height": 0.0001}
    return {b"Ok": True, b"Coord": coordinate}


def member(name: bytes, status: bytes = b"alive") -> dict[bytes, object]:
    return {b"Name": name, b"Status": status, b"Tags": {b"region": b"eu"}}


class OfflineSerf(SerfEstimates):
    """A Serf agent without a connection."""

    def __init__(self, answers: Sequence[object]) -> None:
        super().__init__(Address("127.0.0.1", 7373))
        self._answers = answers

    def _connected(self) -> Any:
        from contextlib import nullcontext

        return nullcontext(FakeSerf(self._answers))


async def test_serf_agent_is_queried_for_each_live_members_coordinate() -> None:
    members = {b"Members": [member(b"a"), member(b"b"), member(b"c", b"failed"), member(b"d")]}
    answers = [members, place(0.0), place(0.02), place(0.5, error=1.5)]
    found = await OfflineSerf(answers).estimate()
    assert found.trips == {("a", "b"): pytest.approx(0.0202)}
    with pytest.raises(Unavailable, match="not valid Serf RPC"):
        await OfflineSerf([{b"Members": [{}]}]).estimate()


@pytest.mark.parametrize(
    ("responses", "message"),
    [
        (0, r"handshake request in 10 s; is this Serf's RPC port \(7373 by default\)\?"),
        (1, "auth request in 10 s$"),
        (2, "members request in 10 s$"),
    ],
)
async def test_unresponsive_server_times_out(responses, message, monkeypatch, autojump_clock):
    ours, theirs = trio.testing.memory_stream_pair()
    await theirs.send_all(pack({"Seq": 0, "Error": ""}) * responses)

    async def connect(host, port):
        return ours

    monkeypatch.setattr(trio, "open_tcp_stream", connect)
    with trio.fail_after(11), pytest.raises(Unavailable, match=message):
        await SerfEstimates(Address("127.0.0.1", 8500), "key").estimate()


def test_combine_takes_each_property_from_the_best_source() -> None:
    near, far = Latency("constant", 0.001), Latency("constant", 0.05)
    links = (LinkSpec(between=("a", "b"), latency=far),)
    coordinates = NetworkSpec(latency=near, links=links, sites={"a": 1, "b": 1})
    pings = NetworkSpec(latency=far, loss=0.1, burst=3.0)
    found = combine([Measurement(coordinates, ("one",)), Measurement(pings, ("two",))])
    assert found.network == NetworkSpec(
        observed=Observed(0.0),
        latency=near,
        loss=0.1,
        burst=3.0,
        links=links,
        sites={"a": 1, "b": 1},
    )
    assert found.notes == ("one", "two")
