"""No request ends a served cluster: wrong ports, a node's own exception, and overload."""

from collections import Counter

import pytest
import trio

from swimnomad.features.api.sim import request_queue
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.tools.served.cluster import ServedCluster
from swimnomad.tools.served.crashes import Crashes
from swimnomad.tools.served.description import bare_scenario, with_short_names
from swimnomad.tools.served.gossip.options import PortOptions
from tests.tools.served.api.test_script_requests import nomad


@pytest.mark.parametrize("port", [4646, 4647, 4648])
@pytest.mark.parametrize("target", ["s2", "c2"])
def test_wrong_port_harms_no_node(target, port):
    sim = nomad(clients=2)
    address = f"{sim.node(target).address}:{port}"
    joined = sim.http("s1", timeout=60).put(f"/v1/agent/join?address={address}").json()
    assert joined["num_joined"] == ((target, port) == ("s2", 4648))
    sim.http("c1", timeout=120).put(f"/v1/agent/servers?address={address}")
    sim.run("1m")
    assert len(sim.http("s1").get("/v1/status/peers").json()) == 3


def served(base, clients=1):
    cluster = with_short_names(ScenarioCluster(nodes=3, clients=clients))
    return ServedCluster(bare_scenario(cluster), PortOptions(base))


async def skip(cluster, seconds):
    await cluster.complete(cluster.backend.wait_until(cluster.backend.now + seconds), skips=True)


def break_part(cluster, name, part):
    def fail(*_):
        raise RuntimeError("planted")

    async def failing_task():
        fail()

    agent = cluster.api[name]
    if part == "task":
        agent.tasks.start(failing_task())
    elif part == "gossip":
        agent.core.serf.set_sample_listener(fail)
    else:
        (agent.server or agent.client).node.handle = fail


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize(
    ("number", "name", "part"),
    [(1, "s2", "gossip"), (2, "s2", "core"), (3, "s2", "task"), (4, "c1", "core")],
)
async def test_exception_crashes_only_its_node(number, name, part):
    cluster, lines = served(f"127.64.{number}.1"), []
    crashes = Crashes(cluster)
    cluster.on_boot = crashes.follow
    async with cluster.running():
        cluster.api[name].log.add_sink(lines.append)
        break_part(cluster, name, part)
        await skip(cluster, 30)
        assert crashes.reasons == {name: "RuntimeError('planted')"}
        assert [one for one in cluster.names if cluster.condition(one) == "stopped"] == [name]
        assert "RuntimeError: planted" in str(lines)
        cluster.start(name)
        await skip(cluster, 30)
        assert (crashes.reasons, cluster.condition(name)) == ({}, "running")


@pytest.mark.live
@pytest.mark.real_clock
async def test_exception_fails_a_test():
    cluster = served("127.64.5.1")
    with pytest.raises(RuntimeError, match="planted"):  # noqa: PT012 - either task may raise
        async with cluster.running():
            break_part(cluster, "s2", "core")
            await skip(cluster, 30)


@pytest.mark.live
@pytest.mark.real_clock
async def test_overload_sheds_requests_to_clients_and_spares_the_servers(monkeypatch):
    cluster, statuses = served("127.64.6.1", clients=100), {}

    async def ask(name, stream):
        await stream.send_all(b"GET /v1/agent/health HTTP/1.1\r\nHost: x\r\n\r\n")
        response = await stream.receive_some()
        while response.endswith(b"\r\n\r\n"):
            response += await stream.receive_some()
        statuses[name] = int(response.split()[1])

    async with cluster.running():
        streams = {one: await trio.open_tcp_stream(*cluster.api[one].http) for one in cluster.names}
        for limit in (100, 10):
            monkeypatch.setattr(request_queue, "WAITING_MAX", limit)
            async with trio.open_nursery() as nursery:
                for name, stream in streams.items():
                    nursery.start_soon(ask, name, stream)
            shed = cluster.listeners.shed
            assert Counter(statuses.values()) == Counter({200: 103 - shed, 503: shed})
            assert (statuses["s1"], shed > 0) == (200, limit == 10)
        for stream in streams.values():
            await stream.aclose()
