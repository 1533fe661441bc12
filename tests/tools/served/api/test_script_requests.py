"""`Simulation.http` on simulated agents."""

import base64
import json
import subprocess
import sys

import httpx
import pytest

from swimnomad import Simulation, checks
from swimnomad.errors import UsageError


def nomad(nodes=3, **options):
    return Simulation(nodes, product="nomad", raft=True, start="ready", **options)


def statuses(sim, node):
    members = sim.http(node).get("/v1/agent/members").json()["Members"]
    return {member["Name"].removesuffix(".global"): member["Status"] for member in members}


def roles(sim):
    """Return the leader, and then the followers."""
    servers = sim.http("s1").get("/v1/operator/raft/configuration").json()["Servers"]
    servers.sort(key=lambda server: not server["Leader"])
    return [server["Node"].removesuffix(".global") for server in servers]


def node_id(sim):
    return sim.http("c1").get("/v1/agent/self").json()["stats"]["client"]["node_id"]


def test_same_seed_gives_same_responses():
    def responses(seed):
        sim = nomad(5, clients=2, seed=seed)
        sim.kill("node-3")
        sim.run("2m")
        assert statuses(sim, "node-1")["node-3"] == "left"  # Autopilot has removed it.
        paths = ("agent/members", "agent/self", "nodes", "operator/autopilot/health", "metrics")
        return [sim.http(node).get(f"/v1/{path}").text for node in ("s1", "c1") for path in paths]

    assert responses(1) == responses(1) != responses(2)


def test_local_reads_do_not_change_the_run():
    def events(paths):
        sim = nomad(5, network={"loss": "5%"})
        for step in (sim.kill, sim.restart):
            for path in paths:
                assert sim.http("s1").get(path).elapsed.total_seconds() == 0
            step("s2")
            sim.run("40s")
        return sim.events()

    assert events(["/v1/agent/members", "/v1/metrics", "/v1/nodes?stale"]) == events([])


def test_killed_node_refuses_and_paused_node_hangs():
    sim = nomad()
    client = sim.http("s1", timeout=4)
    start = sim.pause("s1", duration="6s").time
    with pytest.raises(httpx.ReadTimeout):
        client.get("/v1/regions")
    assert sim.now == pytest.approx(start + 4)
    assert client.get("/v1/regions").elapsed.total_seconds() == pytest.approx(2, abs=0.11)
    sim.kill("s1")
    with pytest.raises(httpx.ConnectError):
        client.get("/v1/regions")
    sim.restart("s1")
    assert client.get("/v1/regions").json() == ["global"]


def test_forwarded_request_suffers_link_faults():
    sim = nomad()
    leader, follower, _ = roles(sim)
    client = sim.http(follower, timeout=60)
    assert client.get("/v1/status/peers").elapsed.total_seconds() < 0.01
    sim.latency("100ms", target=follower)
    assert client.get("/v1/status/peers").elapsed.total_seconds() == pytest.approx(0.2, abs=0.03)
    sim.partition(side=leader)
    assert client.get("/v1/status/peers?stale").status_code == 200
    assert client.get("/v1/status/peers").text == "rpc error: EOF"


def test_request_is_forwarded_to_another_region():
    sim = Simulation(regions={"east": 1, "west": 1}, raft=True, start="ready")
    east = sim.http("east-1")
    assert east.get("/v1/status/leader?region=west").json() == "10.0.0.2:4647"
    assert east.get("http://10.0.0.2:4646/v1/agent/members").json()["ServerName"] == "west-1"
    sim.kill("west-1")
    sim.run("10ms")
    assert east.get("/v1/nodes?region=west").text == (
        "rpc error: failed to get conn: dial tcp 10.0.0.2:4647: connect: connection refused"
    )


@pytest.mark.parametrize("skip_idle", [False, True])
def test_blocking_query_waits_in_simulated_time(skip_idle):
    sim = nomad(clients=1, skip_idle=skip_idle)
    sim.run("3m")
    client = sim.http("s1", timeout=None)
    path = f"/v1/nodes?index={client.get('/v1/nodes').headers['X-Nomad-Index']}"
    assert 120 <= client.get(f"{path}&wait=2m").elapsed.total_seconds() < 128
    sim.kill("c1")
    response = client.get(path)
    assert response.json()[0]["Status"] == "down"
    assert 10 <= response.elapsed.total_seconds() <= 32


def test_client_record_has_its_address_and_history():
    sim = nomad(clients=1)
    path = f"/v1/node/{node_id(sim)}"
    sim.pause("c1", duration="40s")
    sim.run("70s")
    sim.http("c1").put(f"{path}/drain", json={"DrainSpec": {"Deadline": 1}}).raise_for_status()
    sim.run("1s")
    node = sim.http("s2").get(path).json()
    assert node["HTTPAddr"] == "10.0.0.4:4646"
    assert node["Attributes"]["unique.network.ip-address"] == "10.0.0.4"
    assert [event["Message"] for event in node["Events"]] == [
        *("Node registered", "Node heartbeat missed", "Node reregistered by heartbeat"),
        *("Node drain strategy set", "Node drain complete"),
    ]
    assert {event["Timestamp"][:10] for event in node["Events"]} == {"2020-09-13"}


def test_client_takes_a_new_server_list():
    client = nomad(clients=1).http("c1")
    assert len(client.get("/v1/agent/servers").json()) == 3
    assert client.post("/v1/agent/servers?address=10.9.9.9").status_code == 400
    client.post("/v1/agent/servers?address=node-2&address=example.invalid").raise_for_status()
    assert client.get("/v1/agent/servers").json() == ["10.0.0.2:4647"]


def log_until(frames, text):
    log = ""
    for _, frame in zip(range(120), frames, strict=False):
        log += base64.b64decode(json.loads(frame).get("Data", "")).decode()
        if text in log:
            return log
    raise AssertionError(log)


@pytest.mark.parametrize("query", ["", "?server_id=node-2.global"])
def test_monitor_streams_the_log_across_a_replay(query):
    sim = nomad()
    with sim.http("s1").stream("GET", f"/v1/agent/monitor{query}") as response:
        frames = response.iter_bytes()
        sim.kill("s3")
        log_until(frames, "[INFO]  nomad: serf: EventMemberFailed: node-3.global 10.0.0.3")
        sim.logs()
        sim.restart("s3")
        assert "EventMemberFailed" not in log_until(frames, "EventMemberJoin: node-3")
        sim.kill("s1")
        with pytest.raises(httpx.RemoteProtocolError):
            list(frames)


def test_monitor_at_trace_level_streams_the_gossip_messages():
    sim = nomad()
    with sim.http("s1").stream("GET", "/v1/agent/monitor?log_level=trace") as response:
        frames = response.iter_bytes()
        log_until(frames, "[TRACE] packets: node-2.global > node-1.global  udp  ack seq=")
        sim.partition("s1")
        log_until(frames, "lost: the link is blocked")


@pytest.mark.parametrize("server", ["s1", "s2", "s3"])
def test_monitor_reaches_a_client_through_any_server(server):
    sim = nomad(clients=1)
    path = f"/v1/agent/monitor?log_level=debug&node_id={node_id(sim)}"
    with sim.http(server).stream("GET", path) as response:
        frames = response.iter_bytes()
        sim.http("c1").get("/v1/agent/health")
        log_until(frames, "request complete: method=GET path=/v1/agent/health")
        sim.kill("c1")
        assert len(list(frames)) <= 1


def test_writes_survive_a_replay():
    sim = nomad(5, network={"loss": "2%"})
    sim.kill("s5")
    sim.run(until=checks.converged())
    sim.http("s1").put("/v1/agent/force-leave?node=node-5.global").raise_for_status()
    sim.pause("s2", duration="3s", after="2s")
    sim.run("3s")
    sim.http("s4", timeout=30).put("/v1/swimnomad/leave").raise_for_status()
    sim.run("10s")
    before = sim.events(), sim.http("s1").get("/v1/agent/self").json()
    assert "EventMemberLeave (forced): node-5" in sim.logs()["node-1"]
    assert (sim.events(), sim.http("s1").get("/v1/agent/self").json()) == before
    assert sim.nodes["node-4"] == statuses(sim, "s1")["node-4"] == "left"
    sim.restart("s4")
    sim.expect(checks.converged(), within="60s")


def test_metrics_describe_only_the_node():
    sim = nomad()
    sim.run("1m")
    assert sim.http("s1").get("/v1/metrics").json()["Counters"] == []
    sim.kill("s3")
    sim.run("1m")
    text = sim.http("s1").get("/v1/metrics?format=prometheus").text
    assert 'nomad_serf_member_failed{host="node-1"} 1.0' in text
    assert not [word for word in ("process_", "python_", "runtime", "_sent_ping") if word in text]


def test_node_without_raft_answers_what_needs_none(caplog):
    sim = Simulation(3, start="converged")
    client = sim.http("s1")
    assert client.get("/v1/agent/self").json()["stats"]["serf"]["members"] == "3"
    assert client.put("/v1/agent/join?address=node-2").json() == {"error": "", "num_joined": 1}
    for path in ("nodes", "status/leader", "agent/health", "event/stream"):
        response = client.get(f"/v1/{path}")
        assert (response.status_code, "only gossips" in response.text) == (501, True)
    assert client.put("/v1/swimnomad/leave").json() == {"heard": True}
    assert statuses(sim, "s2")["node-1"] == "left"
    assert not caplog.records


def test_other_products_and_ports_are_refused():
    with pytest.raises(UsageError, match="the HTTP API of Consul is not simulated"):
        Simulation(3, product="consul").http("s1")
    with pytest.raises(UsageError, match="only plain HTTP, on port 4646"):
        Simulation(3).http("s1", 8500)
    with pytest.raises(httpx.ConnectError, match="no simulated node serves"):
        Simulation(3).http("s1").get("http://127.0.0.1:4646/v1/regions")


async def test_requests_work_inside_an_event_loop():
    sim = nomad()
    with sim.http("s1").stream("GET", "/v1/swimnomad/events") as response:
        lines = response.iter_lines()
        sim.kill("s3")
        assert any("member-failed" in line for _, line in zip(range(60), lines, strict=False))
    sim.run("1s")


def test_run_without_requests_does_not_import_starlette():
    script = (
        "import sys, swimnomad; swimnomad.Simulation(3, product='nomad', clients=1).run('5s');"
        "assert 'starlette' not in sys.modules"
    )
    subprocess.run([sys.executable, "-c", script], check=True, timeout=120)
