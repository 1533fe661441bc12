"""The fields that a reading fills from each product's replies."""

import time

import msgspec
import pytest
import trio

from swimnomad.clusters.state import access
from swimnomad.clusters.state.reader import StateReader
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.state.views import CatalogNode, Gap
from tests.clusters.fake_apis import SERVERS, consul_cluster, member, metrics, page, send, serving

pytestmark = pytest.mark.live
N1, N2, N3 = SERVERS.values()
OTHER = "127.63.0.9"
SELF, MEMBERS, CATALOG = "/v1/agent/self", "/v1/agent/members", "/v1/catalog/nodes?stale"
FORWARDED, AUTOPILOT = "/v1/catalog/node/-?leader", "/v1/operator/autopilot/health"
PUBLIC_KEYS = "/.well-known/jwks.json?stale"


@pytest.fixture(autouse=True)
def short_timeouts(monkeypatch):
    monkeypatch.setattr(access, "SILENCE_TIME", 1.0)
    monkeypatch.setattr(access, "FIRST_SILENCE_TIME", 2.0)


def hang(_handler):
    time.sleep(3)


def reader_of(apis, product="consul", given="n1"):
    return StateReader(BY_NAME[product], {apis.url(given): ""}, finds_others=True)


def read(replies, product="consul", given="n1"):
    """Return the views by name, and the hosts and paths that were requested."""
    with serving(replies) as apis:
        reading = trio.run(reader_of(apis, product, given).read)
    requests = [(host, path) for host, _, path, _ in apis.requests]
    return {view.name: view for view in reading.views}, requests


def test_healthy_consul_fills_all_fields():
    views, requests = read(consul_cluster(), given="n2")
    n1, n2 = views["n1"], views["n2"]
    assert {view.history for view in views.values()} == {("id-n1", "id-n2", "id-n3")}
    assert (n1.is_discovered, n2.is_discovered) == (True, False)
    assert (n1.reaches_leader, n2.reaches_leader) == (None, True)
    assert (n1.catalog[0], n2.catalog) == (CatalogNode("n1", "id-n1", N1), None)
    assert (n2.receives_gossip, n2.uses_rpc_tls) == (True, False)
    assert (n2.wan_join, n2.wan_members, n2.gaps) == ((), None, ())
    assert [host for host, path in requests if path == AUTOPILOT] == [N1]


def test_catalog_is_read_from_a_follower_if_the_leader_is_silent():
    replies = consul_cluster()
    del replies[N1]
    views, _ = read(replies, given="n2")
    assert len(views["n2"].catalog) == 3


def test_server_without_a_leader_gets_no_request_that_could_block():
    replies = consul_cluster()
    for host in replies:
        replies[host][SELF]["Stats"]["consul"]["leader_addr"] = ""
    _, requests = read(replies)
    assert {path for _, path in requests} == {SELF, MEMBERS, "/v1/agent/metrics"}


def test_empty_catalog_after_bootstrap_is_no_gap():
    replies = consul_cluster()
    replies[N1][CATALOG] = []
    view = read(replies)[0]["n1"]
    assert (view.history, view.catalog, view.gaps) == (None, None, ())


@pytest.mark.parametrize("filtering", ["denied", "header", "only itself", "all"])
def test_catalog_that_the_acls_filter_is_a_gap(filtering):
    replies = consul_cluster()
    n2, headers = replies[N2], {"X-Consul-Results-Filtered-By-ACLs": "true"}
    n2[SELF]["DebugConfig"]["ACLsEnabled"] = True
    n2 |= {
        "denied": {CATALOG: page("Permission denied", 403)},
        "header": {CATALOG: lambda handler: send(handler, 200, b"[]", **headers)},
        "only itself": {CATALOG: n2[CATALOG][1:2], MEMBERS: n2[MEMBERS][1:2]},
        "all": {CATALOG: [], MEMBERS: []},
    }[filtering]
    view = read(replies)[0]["n2"]
    assert view.history is None
    assert [gap.permission for gap in view.gaps if gap.path == CATALOG] == ["node:read"]


@pytest.mark.parametrize(
    ("reply", "expected"),
    [
        (hang, False),
        (page("rpc error getting client: i/o timeout", 500), False),
        (page("ACL not found", 403), None),
        (page("rpc error making call: ACL not found", 500), None),
    ],
)
def test_failure_to_forward_is_no_gap(reply, expected):
    replies = consul_cluster()
    replies[N2][FORWARDED] = reply
    view = read(replies)[0]["n2"]
    assert (view.reaches_leader, view.contact, view.gaps) == (expected, "answered", ())
    assert view.history


@pytest.mark.parametrize(
    ("interval", "expected"),
    [
        (metrics(sent=12, received=0, probes=4, acks=0), False),
        (metrics(sent=1, received=0, probes=0, acks=0), None),
        (metrics(sent=0, received=0, probes=0, acks=0), None),
        # On a server of Consul 1.7.3, the WAN pool adds its packets.
        (metrics(sent=30, received=4, probes=12, acks=2), False),
        (metrics(sent=30, received=9, probes=11, acks=2), False),
        (metrics(sent=30, received=40, probes=12, acks=2), False),
        (metrics(sent=12, received=9, probes=2, acks=1), None),
        (metrics(sent=40, received=34, probes=8, acks=0), True),
        (metrics(sent=61, received=51, probes=10, acks=9), True),
        (metrics(sent=4, received=4, probes=2, acks=2, network="lan"), True),
        (metrics(sent=4, received=4, probes=2, acks=2, network="wan"), None),
        (None, None),
    ],
)
def test_gossip_counts_as_not_received_only_after_several_probes(interval, expected):
    replies = consul_cluster()
    replies[N2]["/v1/agent/metrics"] = interval
    view = read(replies)[0]["n2"]
    assert (view.receives_gossip, view.gaps) == (expected, ())


def test_wan_pool_is_read_if_a_server_joins_one():
    replies = consul_cluster()
    replies[N1][SELF]["DebugConfig"]["RetryJoinWAN"] = [OTHER, "provider=aws secret_access_key=x"]
    view = read(replies)[0]["n1"]
    assert view.wan_join == (OTHER, "provider=…")
    assert (view.wan_members[0].name, view.wan_members[0].pool) == ("n1", "dc1")


def test_member_that_left_is_kept_only_if_it_hangs():
    gone = member("gone", "127.63.0.8", is_server=True, status=3)
    replies = consul_cluster(gone, member("frozen", OTHER, is_server=True, status=3))
    views, _ = read(replies | {OTHER: {SELF: hang}})
    assert views["frozen"].contact == "hung"
    assert "gone" not in views


def test_silent_join_addresses_are_kept_while_a_server_has_no_configuration():
    replies = {N1: consul_cluster()[N1]}
    agent = replies[N1][SELF]
    agent["DebugConfig"]["RetryJoinLAN"] = [N1, f"{N2}:8301", "name.invalid"]
    agent["Stats"]["raft"]["latest_configuration"] = "[]"
    replies[N1][MEMBERS] = [agent["Member"]]
    with serving(replies) as apis:
        reader = reader_of(apis)
        views = trio.run(reader.read).views
        assert [(view.host, view.contact) for view in views] == [(N1, "answered"), (N2, "silent")]
        alone = f"[{{Suffrage:Voter ID:id-n1 Address:{N1}:8300}}]"
        agent["Stats"]["raft"]["latest_configuration"] = alone
        assert [view.host for view in trio.run(reader.read).views] == [N1]


def test_intermediate_readings_drop_the_catalog(monkeypatch):
    monkeypatch.setattr("swimnomad.clusters.state.reader.INTERVAL", 0.0)
    with serving(consul_cluster()) as apis:
        readings = trio.run(reader_of(apis).watch, lambda readings: len(readings) == 3)
    assert [bool(reading.views[0].catalog) for reading in readings] == [True, False, True]


def nomad_server(build="1.11.3", **replies):
    """Return the view of a single Nomad server, whose clients use another network."""
    tags = {"role": "nomad", "region": "global", "port": "4647", "rpc_addr": OTHER}
    tags["build"] = build
    own = {"Name": "n1.global", "Addr": N1, "Port": 4648, "Status": "alive", "Tags": tags}
    raft = consul_cluster()[N1][SELF]["Stats"]["raft"] | {"latest_configuration": "[]"}
    agent = {
        "config": {"Region": "global", "TLSConfig": {"EnableRPC": True}},
        "member": own,
        "stats": {"raft": raft, "nomad": {"leader_addr": f"{N1}:4647"}},
    }
    replies |= {SELF: agent, MEMBERS: {"Members": [own]}, "/v1/nodes?stale": []}
    replies[AUTOPILOT] = {"FailureTolerance": 0}
    return read({N1: replies}, "nomad")[0]["n1"]


def test_nomad_raft_address_is_the_gossip_address():
    view = nomad_server()
    assert (view.raft_address, view.members[0].rpc_address) == (f"{N1}:4647", f"{OTHER}:4647")
    assert view.uses_rpc_tls


@pytest.mark.parametrize(
    ("reply", "history", "gaps"),
    [
        ({"keys": [{"kid": "b"}, {"kid": "a"}]}, ("a", "b"), 0),
        ({"keys": []}, None, 0),
        (None, (), 0),
        (page("not supported", 501), (), 0),
        (page("Permission denied", 403), None, 1),
    ],
)
def test_nomad_history_is_the_ids_of_its_public_keys(reply, history, gaps):
    view = nomad_server(**{PUBLIC_KEYS: reply})
    assert (view.history, len(view.gaps)) == (history, gaps)


def test_old_nomad_is_not_asked_for_public_keys():
    view = nomad_server("1.0.4", **{PUBLIC_KEYS: page("", 500)})
    assert (view.history, view.gaps) == ((), ())


SECRET = "storage:\n  s3:\n    secret: hunter2\n"
JOIN = "memberlist:\n  join_members:\n  - dns+gossip:7946\n"
LOKI = f"{SECRET}ingester:\n  lifecycler:\n    ring:\n      replication_factor: 2\n{JOIN}"
MIMIR = f"{JOIN}{SECRET}ingester:\n    ring:\n        replication_factor: 2"


def dskit_instance(product, replies):
    return read({N1: {"/memberlist": {"SortedMembers": []}, **replies}}, product)[0][N1]


@pytest.mark.parametrize(
    ("product", "path", "text", "factor"),
    [
        ("dskit", "/config", LOKI, 2),
        ("mimir", "/config", MIMIR, 2),
        ("mimir", "/config", f"ingest_storage:\n    enabled: true\n{MIMIR}", None),
        ("tempo", "/status/config", f"GET /status/config\n---\n{LOKI}", 2),
        ("tempo", "/status/config", JOIN, None),
    ],
)
def test_dskit_configuration_gives_two_values(product, path, text, factor):
    view = dskit_instance(product, {path: page(text)})
    assert (view.replication_factor, view.join, view.gaps) == (factor, ("dns+gossip:7946",), ())
    assert b"hunter2" not in msgspec.json.encode(view)


@pytest.mark.parametrize(
    ("reply", "factor", "gaps"),
    [
        (None, 0, ()),
        (page("<html>"), 0, ()),
        (page(LOKI, 500), None, (Gap("/config", "status 500"),)),
        (page("memberlist: [*hunter2\n"), None, (Gap("/config", "unexpected reply: not YAML"),)),
    ],
)
def test_no_gap_quotes_the_dskit_configuration(reply, factor, gaps):
    view = dskit_instance("dskit", {"/config": reply})
    assert (view.replication_factor, view.gaps) == (factor, gaps)


@pytest.mark.parametrize(
    ("reply", "expected"),
    [
        (page("ready"), True),
        (page("Ingester not ready: this instance owns no tokens", 503), False),
        (page("Ingester not ready: waiting for 15s after being ready", 503), True),
        (None, None),
    ],
)
def test_dskit_readiness(reply, expected):
    view = dskit_instance("dskit", {"/ready": reply})
    assert (view.is_ready, view.gaps) == (expected, ())


def test_alertmanager_without_clustering_has_no_members_and_no_gap():
    status = {"cluster": {"status": "disabled", "peers": []}}
    view = read({N1: {"/api/v2/status": status}}, "alertmanager")[0][N1]
    assert (view.members, view.gaps) == ((), ())
