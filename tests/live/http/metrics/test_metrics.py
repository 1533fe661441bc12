"""An agent's telemetry at GET /v1/metrics."""

import math
import random
from typing import Any

import msgspec
import pytest
from prometheus_client import Metric
from prometheus_client.parser import text_string_to_metric_families

from swimnomad.base.names import Address
from swimnomad.nomad.api.nodes import NodeList
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.client.node_map import NodeFacts, NodeIdentity, make_node
from swimnomad.nomad.interfaces.raft_api import WriteCommitted
from swimnomad.nomad.telemetry.metrics import Aggregate
from swimnomad.protocol.raft.events import (
    BecameLeader,
    ElectionStarted,
    LeaderChanged,
    LostLeadership,
)
from swimnomad.protocol.serf.inputs import SendUserEvent
from tests.agent_world import AgentWorld
from tests.live.http.asgi_client import Json
from tests.live.http.http_support import Served, client, serve, server, several
from tests.nomad.consensus_fakes import LoneRaft, replicated
from tests.nomad.state.state_support import node, uuid


def named(items: list[dict[str, Any]]) -> dict[str, dict[str, Any]]:
    return {item["Name"]: item for item in items}


def bytes_sent(served: Served) -> int:
    assert served.agent.core is not None
    return served.agent.core.serf.swim.counters["udp.sent"]


def families_of(text: str) -> dict[str, Metric]:
    """Parse the Prometheus metric families and check that their names are unique."""
    families = list(text_string_to_metric_families(text))
    found = {family.name: family for family in families}
    assert len(found) == len(families)
    for family in families:
        samples = [(one.name, tuple(sorted(one.labels.items()))) for one in family.samples]
        assert len(set(samples)) == len(samples)
    return found


async def summary(served: Served, name: str) -> dict[str, float]:
    """Return a summary's values, keyed by quantile or by name suffix."""
    text = (await served.get("/v1/metrics?format=prometheus")).text
    return {
        one.labels.get("quantile") or one.name.removeprefix(name): one.value
        for one in families_of(text)[name].samples
    }


def samples_of(served: Served) -> dict[str, Aggregate]:
    """Return the samples recorded since the start."""
    gathered = served.agent.agent.meter.metrics.since_start().samples
    return {metric.name: found for metric, found in gathered.items()}


async def read(served: Served) -> Json:
    """Return the metrics after one collection and the end of the interval."""
    served.agent.agent.meter.read()
    served.agent.services.world.run_for(10.0)
    return (await served.get("/v1/metrics")).json


async def test_gossip_metrics_are_emitted() -> None:
    """status-12"""
    _, (one, _) = await several(server(1), server(2))
    bytes_before = bytes_sent(one)
    found = await read(one)
    assert list(found) == ["Counters", "Gauges", "Points", "Samples", "Timestamp"]
    assert found["Timestamp"].endswith("0 +0000 UTC")
    counters, gauges = named(found["Counters"]), named(found["Gauges"])
    sent = counters["nomad.memberlist.udp.sent"]
    assert sent["Sum"] == bytes_before > 0
    assert sent["Labels"] == {"host": "host-1"}
    assert gauges["nomad.runtime.num_goroutines"] == {
        "Labels": {"host": "host-1"},
        "Name": "nomad.runtime.num_goroutines",
        "Value": 7.0,
    }
    assert named(found["Samples"])["nomad.serf.queue.Intent"]["Count"] == 1
    assert found["Points"] == []
    # Each interval counts only the increase since the previous reading.
    bytes_later = bytes_sent(one)
    again = named((await read(one))["Counters"])["nomad.memberlist.udp.sent"]["Sum"]
    assert again == bytes_later - bytes_before > 0


async def test_probes_and_push_pulls_are_timed() -> None:
    """Times are in milliseconds; an unanswered probe takes at least one interval."""
    world, (one, other) = await several(server(1), server(2))
    assert one.agent.core is not None
    interval = one.agent.core.serf.swim.config.probe_interval * 1000
    times = samples_of(other)
    assert 0 < times["nomad.memberlist.pushPullNode"].low < 100  # includes the join
    assert times["nomad.memberlist.probeNode"].count >= 2
    assert times["nomad.memberlist.probeNode"].high < interval
    world.kill(other.agent)
    world.world.run_for(10.0)
    assert samples_of(one)["nomad.memberlist.probeNode"].high >= interval


async def test_raft_and_request_metrics_are_emitted() -> None:
    config = server(1)
    raft = LoneRaft.at(Address("127.0.61.1", 4647))
    kept = replicated(raft)
    kept.heartbeats.arm([node(1).id], 0.0)
    raft.status = msgspec.structs.replace(raft.status, voter_contacts=(0.02, 0.05))
    one = serve(AgentWorld().start(config, None, kept))
    for _ in range(3):
        await one.agent.agent.ask(NodeList(region="global", stale=True))
    found = await read(one)
    gauges = named(found["Gauges"])
    assert gauges["nomad.nomad.heartbeat.active"]["Value"] == 1.0
    assert gauges["nomad.raft.appliedIndex"]["Value"] == raft.status.applied_index
    samples = named(found["Samples"])
    assert samples["nomad.nomad.client.list"]["Count"] == 3
    assert samples["nomad.raft.leader.lastContact"]["Max"] == pytest.approx(50)
    assert named(found["Counters"])["nomad.nomad.rpc.query"]["Sum"] == 3
    assert gauges["nomad.nomad.broker.total_ready"]["Value"] == 0


async def test_elections_are_counted_and_commits_timed() -> None:
    one = serve(AgentWorld().start(server(1)))
    one.agent.agent.meter.note(WriteCommitted(0.012))
    samples = named((await read(one))["Samples"])
    assert samples["nomad.raft.commitTime"]["Max"] == pytest.approx(12)
    own, other = "127.0.61.1:4647", "127.0.61.2:4647"
    for event in (
        LeaderChanged(other, 1),
        LeaderChanged(None, 1),
        ElectionStarted(2, True),
        ElectionStarted(2, False),
        BecameLeader(2),
        LeaderChanged(own, 2),
        LostLeadership(2, "no quorum was heard"),
        LeaderChanged(other, 3),
        ElectionStarted(4, True),
        LeaderChanged(other, 3),  # same leader, late heartbeat
    ):
        one.agent.agent.meter.note(event)
    counters = named((await read(one))["Counters"])
    found = {name: one["Sum"] for name, one in counters.items() if "raft" in name}
    assert found == {
        "nomad.raft.transition.heartbeat_timeout": 2,
        "nomad.raft.state.candidate": 1,
        "nomad.raft.state.leader": 1,
        "nomad.raft.state.follower": 2,
    }


async def test_prometheus_names_match_nomad() -> None:
    """status-12"""
    _, (one, _) = await several(server(1), server(2))
    bytes_before = bytes_sent(one)
    await read(one)
    answer = await one.get("/v1/metrics?format=prometheus")
    assert answer.headers["content-type"] == "text/plain; version=0.0.4; charset=utf-8"
    families = families_of(answer.text)
    sent = families["nomad_memberlist_udp_sent"]
    assert [(one.labels, one.value) for one in sent.samples] == [({"host": "host-1"}, bytes_before)]
    assert sent.type == "counter"
    # The parser adds `_total` to the names of counters; dashboards do not.
    assert f'\nnomad_memberlist_udp_sent{{host="host-1"}} {float(bytes_before)}\n' in answer.text
    assert families["nomad_runtime_num_goroutines"].type == "gauge"
    assert families["nomad_serf_queue_Intent"].type == "summary"
    assert "python_info" in families
    assert (await one.get("/v1/metrics?format=nope")).headers["content-type"] == "application/json"


async def test_summary_quantiles_cover_last_ten_seconds() -> None:
    one = serve(AgentWorld().start(server(1)))
    meter = one.agent.agent.meter
    for milliseconds in range(1, 201):
        meter.note(WriteCommitted(milliseconds / 1000))
    name = "nomad_raft_commitTime"
    assert await summary(one, name) == {
        "0.5": 100.0,
        "0.9": 180.0,
        "0.99": 198.0,
        "_sum": pytest.approx(20_100.0),
        "_count": 200.0,
    }
    one.agent.services.world.run_for(10.1)
    later = await summary(one, name)
    assert [math.isnan(later[share]) for share in ("0.5", "0.9", "0.99")] == [True] * 3
    assert later["_count"] == 200.0


async def test_metrics_with_same_prometheus_name_are_merged() -> None:
    """Prometheus rejects the whole scrape if a family has a duplicate sample."""
    one = serve(AgentWorld().start(server(1)))
    names = ("web-1", "web.1", "caf\u00e9", "a\x1b[0m\n# TYPE x untyped", 'say "hi"\\')
    for name in names:
        await one.agent.services.execute(lambda number, name=name: SendUserEvent(number, name, b""))
    found = named((await read(one))["Counters"])
    assert found["nomad.serf.events"]["Sum"] == len(names)
    assert found["nomad.serf.events.web-1"]["Sum"] == 1
    assert all(name.isprintable() for name in found)
    text = (await one.get("/v1/metrics?format=prometheus")).text
    families = families_of(text)
    assert [sample.value for sample in families["nomad_serf_events_web_1"].samples] == [2.0]
    assert families["nomad_serf_events_caf_"].type == "counter"
    assert "x" not in families


async def test_members_are_counted_by_state() -> None:
    world, (one, _, other) = await several(server(1), server(2), server(3))
    world.kill(other.agent)
    world.world.run_for(12.0)
    found = await read(one)
    assert {
        gauge["Labels"]["node_state"]: gauge["Value"]
        for gauge in found["Gauges"]
        if gauge["Name"] == "nomad.memberlist.node.instances"
    } == {"alive": 2, "suspect": 0, "dead": 1, "left": 0}


async def test_client_reports_allocatable_resources() -> None:
    identity = NodeIdentity(
        id=uuid(1), secret_id=uuid(2), name="c1", datacenter="dc1", http=Address("127.0.61.11", 1)
    )
    facts = NodeFacts(cpu_count=2, cpu_mhz=2000, memory_bytes=4 << 30, disk_free_bytes=9 << 30)
    core = ClientNode(make_node(identity, facts), "global", random.Random(1))
    one = serve(AgentWorld().start(client("127.0.61.1"), node=core))
    free = {
        gauge["Name"].removeprefix("nomad.client.unallocated."): (
            gauge["Value"],
            gauge["Labels"].get("device"),
        )
        for gauge in (await read(one))["Gauges"]
        if gauge["Name"].startswith("nomad.client.unallocated.")
    }
    assert free == {
        "cpu": (4000, None),
        "disk": (9216, None),
        "memory": (4096, None),
        "network": (1000, "lo"),
    }


async def test_telemetry_settings_are_applied() -> None:
    config = msgspec.structs.replace(
        server(1),
        foreign={
            "telemetry.disable_hostname": True,
            "telemetry.prefix_filter": ("-nomad.runtime",),
        },
    )
    found = await read(serve(AgentWorld().start(config)))
    assert "nomad.memberlist.health.score" in named(found["Gauges"])
    assert "nomad.runtime.num_goroutines" not in named(found["Gauges"])
    assert not any("host" in item["Labels"] for item in found["Gauges"])
    named_config = msgspec.structs.replace(server(1), foreign={"telemetry.use_node_name": True})
    found = await read(serve(AgentWorld().start(named_config)))
    assert found["Gauges"][0]["Labels"] == {"host": "s1"}


async def test_metrics_endpoint_is_read_only() -> None:
    world = AgentWorld()
    one = serve(world.start(server(1)))
    for method in ("PUT", "OPTIONS", "HEAD"):
        assert (await one.send(method, "/v1/metrics")).status == 405
