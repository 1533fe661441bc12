"""The same requests to real and to simulated agents, before, during and after faults."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest
from msgspec.structs import replace

from swimnomad.live.http.routes import ENDPOINTS, FOR_DEBUGGING, REFUSED
from swimnomad.testing import running, running_cluster

pytestmark = [pytest.mark.live, pytest.mark.long, pytest.mark.real_clock]

ROUTES = (*ENDPOINTS, *REFUSED, *FOR_DEBUGGING)
UNKNOWN_ID = "00000000-0000-0000-0000-000000000000"
NAMES = {
    "/v1/agent/keyring/": "list",
    "/v1/agent/pprof/": "cmdline",
    "/debug/pprof/": "cmdline",
    "/v1/operator/raft/": "configuration",
    "/v1/namespace/": "default",
    "/v1/node/pool/": "default",
    "/v1/node/": "{node}",
    "/v1/acl/policy/": "readers",
    "/v1/swimnomad/faults/": "slow",
}
"""The value for `{name}` after a prefix; otherwise it is an unknown ID."""
QUERIES = {
    "/v1/agent/join": "?address={s2}",
    "/v1/agent/force-leave": "?node=unknown.global",
    "/v1/client/stats": "?node_id={node}",
    "/v1/swimnomad/event": "?name=deploy",
    "/v1/swimnomad/query": "?name=load&node=s2.global&timeout=2s",
}
BODIES = {
    "/v1/node/{node}/eligibility": {"Eligibility": "ineligible"},
    "/v1/node/{node}/drain": {"DrainSpec": None, "MarkEligible": True},
    "/v1/search": {"Context": "nodes"},
    "/v1/acl/policy/readers": {"Name": "readers", "Rules": 'node { policy = "read" }'},
    "/v1/acl/token": {"Name": "reader", "Type": "client", "Policies": ["readers"]},
    "/v1/operator/autopilot/configuration": {"LastContactThreshold": "9s", "MaxTrailingLogs": 99},
    "/v1/swimnomad/faults/slow": {"hosts": ["127.0.0.9"], "blocked": True},
}
STREAMS = ("/v1/agent/monitor", "/v1/event/stream", "/v1/swimnomad/events")
NOT_SIMULATED = re.compile(r"/pprof/|/agent/(host|profile|trace)")
"""The routes that must answer 501, because they describe a real process or machine."""
LEAVE = "/v1/swimnomad/leave"

VARYING = re.compile(
    r"""(?ix) .*(index|term|contact|heartbeat|_ttl|time|timestamp|_queue) | StableSince
    | StatusUpdatedAt | Date | Content-Length | Hash | Digest | Port | Ports | fsm_pending
    | health_score"""
)
"""Fields and headers with times, ports, positions in the Raft log, or checksums of those."""
OF_THE_MACHINE = {
    *("runtime", "DataDir", "PluginDir"),
    *("Attributes", "ComputedClass", "Resources", "NodeResources"),
}
"""Fields that describe a real machine, and are absent or nominal on a simulated node."""
DIFFERENT_SETTINGS = {"RaftMultiplier"}
"""The real agents get more time, so that a busy machine causes no fault of its own."""
HEARTBEATS = {"min_heartbeat_ttl": 5.0, "heartbeat_grace": 900.0, "failover_heartbeat_ttl": 900.0}
"""With these, the client stays ready even if it has picked the server that is partitioned."""


def requests_of(methods):
    paths = {}
    for route in ROUTES:
        prefix = route.path.partition("{")[0]
        path = re.sub(r"\{name.*?\}", NAMES.get(prefix, UNKNOWN_ID), route.path)
        for method in methods:
            if method in route.methods and path != LEAVE:
                paths[method, path + QUERIES.get(path, "")] = route
    return list(paths)


READS = [*requests_of(["GET"]), ("GET", "/v1/nodes?stale"), ("GET", "/v1/status/peers?stale")]
WRITES = requests_of(["PUT", "DELETE"])


class Side:
    """One of the two clusters, and its responses without IDs, addresses and times."""

    def __init__(self, cluster, client):
        self.cluster, self.client = cluster, client
        self.urls = {name: cluster.http_url(name) for name in cluster.names}
        self.names = {cluster.http_address(name).host: name for name in cluster.names}
        client.headers["X-Nomad-Token"] = cluster.token()
        member = client.get(f"{self.urls['s2']}/v1/agent/self").json()["member"]
        self.values = {
            "node": client.get(f"{self.urls['s1']}/v1/nodes").json()[0]["ID"],
            "s2": f"{member['Addr']}:{member['Port']}",
        }

    def make_s1_lead(self):
        member = self.client.get(f"{self.urls['s1']}/v1/agent/self").json()["member"]
        url = f"{self.urls['s1']}/v1/operator/raft/transfer-leadership?id={member['Tags']['id']}"
        self.cluster.wait_until(lambda: self.client.put(url) and self.cluster.leader == "s1", 60)

    def ask(self, node, method, path):
        url = self.urls[node] + path.format(**self.values)
        body = BODIES.get(path, {}) if method == "PUT" else None
        try:
            with self.client.stream(method, url, json=body) as response:
                is_stream = path in STREAMS and response.is_success
                content = b"" if is_stream else response.read()
        except httpx.ConnectError:
            return "refused"
        if node == "c1":  # A client picks its server at random.
            content = re.sub(rb'"ServerName":"s\d"', b'"ServerName":"any"', content)
        headers = self.plain(dict(response.headers))
        return response.status_code, headers, self.body(path, response, content)

    def body(self, path, response, content):
        if response.headers.get("content-type") == "application/x-gzip":
            return content[:2]
        try:
            value = json.loads(content)
        except ValueError:
            return self.plain(content.decode())
        if path == "/v1/metrics":  # The counters and samples depend on the last 10 s.
            # Real clients have an uptime only with `publish_node_metrics`.
            names = {gauge["Name"] for gauge in value["Gauges"]}
            return list(value), sorted(
                name for name in names if not re.search("runtime|size|uptime", name)
            )
        if path.startswith("/v1/client/stats"):  # The simulated machine is a nominal one.
            return list(value), list(value["Memory"]), list(value["CPU"][0])
        if path == "/v1/swimnomad/gossip":  # It has timers, incarnations and traffic.
            return list(value), sorted(
                node["Name"] for node in value["Nodes"] if node["State"] == "alive"
            )
        return value if path.endswith("openapi.json") else self.plain(value)

    def plain(self, value):
        if isinstance(value, dict):
            return {
                key: type(item).__name__ if VARYING.fullmatch(key) else self.plain(item)
                for key, item in value.items()
                if key not in OF_THE_MACHINE | DIFFERENT_SETTINGS
            }
        if isinstance(value, list):
            return sorted(map(self.plain, value), key=repr)
        if not isinstance(value, str):
            return value
        text = re.sub(r"(127\.[\d.]+)(:\d+)?", lambda match: self.names.get(match[1], "IP"), value)
        text = re.sub(r"[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}", "ID", text)
        text = re.sub(r"(?<=index: )\d+|\d(?=/5 nodes)", "N", text)  # A query can miss a node.
        return sorted(re.findall(r"\{.*?\}", text)) if text.startswith("[{Suffrage") else text


def differences(live, sim, requests, *, threads=80):
    """Return the two responses for each request to which they differ."""
    compared = [request for request in requests if not NOT_SIMULATED.search(request[2])]
    with ThreadPoolExecutor(threads) as one, ThreadPoolExecutor(threads) as other:
        real = one.map(lambda request: live.ask(*request), compared)
        simulated = other.map(lambda request: sim.ask(*request), compared)
        pairs = zip(compared, real, simulated, strict=True)
        return {request: (first, second) for request, first, second in pairs if first != second}


def assert_same_reads(live, sim, *nodes, reads=READS):
    """Wait until both clusters have settled, and so give the same responses."""
    pending = [(node, *read) for node in nodes for read in reads]
    deadline = time.monotonic() + 90
    while pending := differences(live, sim, pending):
        if time.monotonic() > deadline:
            lines = [line for key, pair in pending.items() for line in differing_fields(key, *pair)]
            pytest.fail("\n".join(lines))
        for side in (live, sim):  # A server that returns can cause an election.
            if side.cluster.leader not in ("", "s1"):
                side.make_s1_lead()


def differing_fields(path, real, simulated):
    """Yield a line for each difference, since the whole responses are too long to read."""
    if isinstance(real, dict) and isinstance(simulated, dict):
        for key in {*real, *simulated}:
            yield from differing_fields(f"{path}.{key}", real.get(key), simulated.get(key))
    elif type(real) is type(simulated) in (list, tuple) and len(real) == len(simulated):
        for pair in zip(real, simulated, strict=True):
            yield from differing_fields(path, *pair)
    elif real != simulated:
        yield f"{path}: {real!r} on live, {simulated!r} on sim"


def patient(config):
    foreign = {f"server.{name}": seconds for name, seconds in HEARTBEATS.items()}
    foreign["server.raft_multiplier"] = 8
    return replace(
        config,
        enable_debug=True,
        gossip=replace(config.gossip, allow_faults=True, coordinates=False),
        foreign={**config.foreign, **(foreign if config.server.enabled else {})},
    )


@pytest.fixture
def sides(monkeypatch):
    def cluster(make=running.ScenarioCluster, **keys):
        return make(**keys | {"overrides": HEARTBEATS})

    monkeypatch.setattr(running, "ScenarioCluster", cluster)  # It takes no `config`.
    options = {"clients": 1, "raft_protocol": 3, "acl": {}, "profile": "lan"}
    with (
        running_cluster(5, config=patient, **options) as live,
        running_cluster(5, on="sim", **options) as sim,
        httpx.Client(timeout=60, trust_env=False) as live_client,
        httpx.Client(timeout=60, trust_env=False) as sim_client,
    ):
        both = Side(live, live_client), Side(sim, sim_client)
        for side in both:
            side.make_s1_lead()
        yield both


def test_every_route_has_a_request():
    assert all({"GET", "PUT", "DELETE"} & set(route.methods) for route in ROUTES)


def test_responses_are_equal_through_faults(sides):
    live, sim = sides

    def on_both(action, *names):
        for side in sides:
            getattr(side.cluster, action)(*names)

    def wait_for_status(node, **statuses):
        for side in sides:
            listed = side.cluster.statuses
            side.cluster.wait_until(lambda: statuses.items() <= listed(node).items(), 120)  # noqa: B023

    for request in filter(lambda request: NOT_SIMULATED.search(request[1]), READS):
        for node in ("s2", "c1"):
            status, _, text = sim.ask(node, *request)
            assert (status, text[:23]) == (501, "a simulated node has no"), request
    assert differences(live, sim, [("s2", *write) for write in WRITES], threads=1) == {}
    assert_same_reads(live, sim, "s1", "s2", "c1")

    on_both("kill", "s5")
    wait_for_status("s2", s5="failed")
    assert_same_reads(live, sim, "s2", "s5")

    assert differences(live, sim, [("s2", "PUT", "/v1/agent/force-leave?node=s5.global")]) == {}
    wait_for_status("s1", s5="left")
    assert_same_reads(live, sim, "s1")

    assert differences(live, sim, [("s4", "PUT", LEAVE)]) == {}
    wait_for_status("s2", s4="left")
    assert_same_reads(live, sim, "s2", "s4")

    wait_for_status("s3", s4="left", s5="left")  # Gossip can miss a member, until a push/pull.
    on_both("partition", "s3")
    wait_for_status("s1", s3="failed")
    wait_for_status("s3", s1="failed", s2="failed")
    assert_same_reads(live, sim, "s1", "s3")
    on_both("heal")
    assert_same_reads(live, sim, "s3")

    for name in ("s2", "s3"):
        on_both("kill", name)
    wait_for_status("s1", s2="failed", s3="failed")
    assert sim.ask("s1", "GET", "/v1/nodes")[::2] == (500, "No cluster leader")
    assert_same_reads(live, sim, "s1")

    for name in ("s2", "s3"):
        on_both("restart", name)
    for side in sides:
        side.make_s1_lead()
    assert_same_reads(live, sim, "s1")
    # Only s1 remembers the members that left, and the client may ask any server.
    members = ("GET", "/v1/agent/members")
    assert_same_reads(live, sim, "s2", "s3", reads=[members])
    assert_same_reads(live, sim, "c1", reads=[read for read in READS if read != members])
