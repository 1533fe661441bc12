"""Clusters whose lists agree, but which do not work, and working ones that only look broken."""

import itertools
import json

import pytest
import trio
from msgspec.structs import replace

from swimnomad.clusters.state.reader import StateReader
from swimnomad.clusters.state.saved import ClusterState
from swimnomad.products.catalog import BY_NAME
from swimnomad.tools.diagnose.descriptions import verdict_text
from swimnomad.tools.diagnose.state.assessment import assess
from tests.clusters.fake_apis import SERVERS, consul_cluster, member, page, send, serving
from tests.tools.diagnose.state.saved import edited, reported

CONSUL = BY_NAME["consul"]
SELF, CATALOG = "/v1/agent/self", "/v1/catalog/nodes?stale"
OTHER = "127.63.0.9"


@pytest.mark.parametrize(
    ("name", "verdict", "text"),
    [
        ("consul-client-without-tls", "degraded", "Requests through c1 fail"),
        ("consul-wan-rpc-unreachable", "degraded", "Requests to dc1 fail"),
        ("consul-healthy-spot-clients", "degraded", "No server has a fault"),
        ("consul-five-expect-conflicts", "down", "`bootstrap_expect` conflict (3 and 5)"),
        ("consul-two-replaced-on-loopback", "down", "n1 knows of no leader"),
        ("dskit-same-address", "degraded", "n1, n2 and n3 have one address in the ring"),
        ("dskit-two-zones-hit", "down", "Some writes fail"),
        ("nomad-single-new-ip", "degraded", "is a Raft peer at 10.77.0.11:4647"),
    ],
)
def test_verdict_on_a_recorded_real_cluster(name, verdict, text):
    assessment = reported(name)
    assert assessment.verdict == verdict
    assert text in verdict_text(assessment)


def test_only_the_servers_with_the_rarer_bootstrap_expect_are_changed():
    (repair,) = reported("consul-five-expect-conflicts").findings[0].repairs
    assert {step.node for step in repair.steps} == {"n4", "n5"}


def test_bootstrap_expect_counts_per_region():
    advice = " ".join(reported("nomad-one-server-per-region").findings[0].advice)
    assert "counts only the servers in east" in advice
    assert "Do not set" not in advice


@pytest.mark.parametrize(
    ("leaving", "verdict"),
    [
        ({"n1"}, "healthy"),
        ({"n1", "n4"}, "unknown"),
        ({"n1", "n2"}, "unknown"),
        ({"n1", "n4", "n2", "n5"}, "down"),
    ],
    ids=[
        "one ingester",
        "one zone, which spares would make fail",
        "half of two zones",
        "two zones",
    ],
)
def test_ring_needs_active_ingesters_in_most_zones(leaving, verdict):
    def edit(view):
        entries = (
            replace(one, state="LEAVING") if one.id in leaving else one for one in view.ring_entries
        )
        return replace(view, ring_entries=tuple(entries))

    assert edited("dskit-three-zones", edit).verdict == verdict


@pytest.mark.parametrize(
    ("read_only", "verdict"), [({"n1", "n2", "n3"}, "healthy"), ({"n1", "n4", "n2", "n5"}, "down")]
)
def test_read_only_ingesters_are_not_part_of_the_ring_for_writes(read_only, verdict):
    def edit(view):
        entries = (replace(one, is_read_only=one.id in read_only) for one in view.ring_entries)
        return replace(view, ring_entries=tuple(entries))

    assert edited("dskit-three-zones", edit).verdict == verdict


def test_failed_request_does_not_prove_its_cause():
    assert reported("consul-wan-rpc-unreachable").findings[0].confidence == "medium"


def test_one_region_is_offered_before_more_servers():
    first = reported("nomad-one-server-per-region").findings[0].repairs[0]
    assert "should form one cluster" in first.condition
    change, forget = first.steps
    assert (change.node, forget.node) == ("n2", "n1")
    assert 'region = "east"' in change.content
    assert "n2.west" in forget.content


@pytest.mark.live
@pytest.mark.parametrize(
    ("status", "leader", "text"),
    [(1, "", "no leader in dc2"), (4, "", "servers of dc2 as failed"), (1, OTHER, ""), (3, "", "")],
    ids=["leaderless", "failed", "working", "left"],
)
def test_other_datacenter_needs_a_live_server_with_a_leader(status, leader, text):
    tags = {"role": "consul", "dc": "dc2", "port": "8300"}
    replies = consul_cluster()
    for paths in replies.values():
        paths[SELF]["DebugConfig"]["RetryJoinWAN"] = []
        paths["/v1/agent/members?wan=1"] = [
            member("b.dc2", OTHER) | {"Status": status, "Tags": tags}
        ]
        paths["/v1/status/leader?dc=dc2"] = leader
    assessment = assess_replies(replies)
    assert assessment.verdict == ("degraded" if text else "healthy")
    assert text in " ".join(finding.summary for finding in assessment.findings)
    # Without the flag, real Consul looks for the name only in its own datacenter.
    advice = " ".join(line for finding in assessment.findings for line in finding.advice)
    assert ("force-leave -wan" in advice) == ("failed" in text)


def assess_replies(replies):
    """Assess three readings, which are dated far enough apart for a fault to count as lasting."""
    with serving(replies) as apis:
        reader = StateReader(CONSUL, {apis.url("n2"): ""}, finds_others=True)
        readings = [replace(trio.run(reader.read), time=time) for time in (0, 5, 10)]
    return assess(ClusterState(product="consul", readings=tuple(readings)))


@pytest.mark.live
def test_followers_of_a_busy_leader_are_not_stalled():
    def growing(reply, first):
        indexes = itertools.count(first, 2000)

        def answer(handler):
            reply["Stats"]["raft"]["last_log_index"] = str(next(indexes))
            send(handler, 200, json.dumps(reply).encode())

        return answer

    replies = consul_cluster()
    for name, host in SERVERS.items():
        replies[host][SELF] = growing(replies[host][SELF], 5400 if name == "n1" else 5000)
    assert assess_replies(replies).verdict == "healthy"


@pytest.mark.live
def test_rate_limit_is_named_and_is_no_fault():
    replies = consul_cluster()
    for paths in replies.values():
        paths[CATALOG] = page("rate limit exceeded, try again later", 429)
    assessment = assess_replies(replies)
    assert (assessment.verdict, assessment.findings) == ("unknown", ())
    assert "rate limited" in assessment.state.readings[-1].views[0].gaps[0].problem


@pytest.mark.live
def test_filtered_udp_counters_are_a_blind_spot():
    samples = [{"Name": f"consul.memberlist.{x}", "Count": 10} for x in ("gossip", "probeNode")]
    replies = consul_cluster()
    for paths in replies.values():
        paths["/v1/agent/metrics"] = {"Counters": [], "Samples": samples}
    assessment = assess_replies(replies)
    assert assessment.verdict == "healthy"
    assert "without gossip metrics" in " ".join(assessment.blind_spots)


@pytest.mark.live
@pytest.mark.parametrize(
    ("tags", "verdict"), [({"read_replica": "1"}, "healthy"), ({}, "degraded")]
)
def test_only_a_read_replica_may_lack_a_vote(tags, verdict):
    replies = consul_cluster()
    replies[SERVERS["n3"]][SELF]["Member"]["Tags"] |= tags
    for paths in replies.values():
        paths[SELF]["DebugConfig"]["BootstrapExpect"] = 2
        raft = paths[SELF]["Stats"]["raft"]
        peers = raft["latest_configuration"]
        raft["latest_configuration"] = peers.replace("Voter ID:id-n3", "Nonvoter ID:id-n3")
    assert assess_replies(replies).verdict == verdict


@pytest.mark.live
def test_primary_datacenter_must_be_in_the_wan_pool():
    replies = consul_cluster()
    for paths in replies.values():
        paths[SELF]["DebugConfig"]["PrimaryDatacenter"] = "main"
    (finding,) = assess_replies(replies).findings
    assert "no live server of the primary datacenter main" in finding.summary


@pytest.mark.live
@pytest.mark.parametrize(("addresses", "nodes"), [(None, [("c1",)]), ({"lan": OTHER}, [])])
def test_client_without_a_reachable_api_must_have_registered(addresses, nodes):
    replies = consul_cluster(member("c1", OTHER))
    entry = {"ID": "id-c1", "Node": "c1", "Address": OTHER, "TaggedAddresses": addresses}
    replies[SERVERS["n1"]][CATALOG].append(entry)
    assert [finding.nodes for finding in assess_replies(replies).findings] == nodes


@pytest.mark.live
def test_members_behind_a_load_balancer_are_read_on_the_products_port():
    replies = consul_cluster()
    with serving(replies) as apis, serving({OTHER: replies[SERVERS["n1"]]}) as balancer:
        product = replace(CONSUL, hints=CONSUL.hints._replace(http_port=apis.port))
        reading = trio.run(StateReader(product, {balancer.url(OTHER): ""}, finds_others=True).read)
    assert {view.name for view in reading.views if view.raft} == set(SERVERS)
