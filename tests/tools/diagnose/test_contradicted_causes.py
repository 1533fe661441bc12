"""No cause is given that a line contradicts, or that the logs cannot tell from another."""

import re

import pytest

from swimnomad.tools.diagnose.descriptions import facts, possible_causes
from swimnomad.tools.diagnose.diagnosis import diagnose
from tests.tools.diagnose.simulated import logs_of
from tests.tools.diagnose.test_unproved_causes import texts_in

CONSUL = "nodes: 7, product: consul, start: converged"
JOINED_ITSELF = "consul-joined-only-itself.tar.gz"
DEPOSED = "consul-leave-deposes-leader.tar.gz"


def without_lines(texts, pattern):
    return {path: re.sub(f".*(?:{pattern}).*\n", "", text) for path, text in texts.items()}


def causes(diagnosis):
    return [(finding.cause, *finding.nodes, finding.confidence) for finding in diagnosis.findings]


# --- causes that look alike -----------------------------------------------------------------------


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_partition_without_the_log_of_the_node_is_not_established(seed):
    texts = logs_of(CONSUL, "{at: 20s, partition: {side: node-7, for: 60s}}", "170s", seed)
    del texts["node-7.log"]
    (finding,) = diagnose(texts).findings
    assert (facts(finding)[0], finding.advice) == ("not established", ())
    assert "receives nothing" not in finding.summary
    assert re.match("partition .*inbound-blocked", possible_causes(finding)[1])


def test_inbound_block_is_found_without_the_log_of_the_node():
    texts = logs_of(CONSUL, "{at: 20s, block: {target: node-7, direction: in, for: 60s}}", "170s")
    del texts["node-7.log"]
    assert causes(diagnose(texts)) == [("inbound-blocked", "node-7.global", "medium")]


@pytest.mark.parametrize("direction", ["in", "out"])
def test_delay_without_the_log_of_the_node_is_not_called_a_block(direction):
    step = f"latency: {{target: node-7, delay: 2s, direction: {direction}, for: 60s}}"
    texts = logs_of(CONSUL, f"{{at: 20s, {step}}}", "120s")
    del texts["node-7.log"]
    (finding,) = diagnose(texts).findings
    assert finding.cause == "packet-loss" or finding.confidence == "low"
    assert "is blocked" not in finding.summary


def test_direction_of_a_block_is_not_established_without_the_logs_of_the_accused():
    texts = logs_of(CONSUL, "{at: 20s, block: {target: node-7, direction: in, for: 14s}}", "60s")
    for accused in set(re.findall(r"Suspect (node-\d)", texts["node-7.log"])):
        del texts[f"{accused}.log"]
    (finding,) = diagnose(texts).findings
    assert finding.confidence == "low"
    assert re.match("partition .*inbound-blocked", possible_causes(finding)[1])


def test_pause_that_outlasts_the_logs_is_not_called_a_crash_without_tcp_pings():
    texts = logs_of("nodes: 4, product: mimir", "{at: 30s, pause: node-2}", "3m")
    (finding,) = diagnose(texts).findings
    assert finding.confidence == "low"
    assert re.match("crash .*pause", possible_causes(finding)[1])


@pytest.mark.parametrize(
    "scope", ["target: node-3, ", "target: 'node-[1-3]', peers: 'node-[4-7]', ", ""]
)
@pytest.mark.parametrize("fault", ["block: {", "latency: {delay: 600ms, ", "latency: {delay: 3s, "])
def test_blocked_udp_and_late_udp_get_the_same_finding(fault, scope):
    texts = logs_of(CONSUL, f"{{at: 20s, {fault}{scope}transport: udp, for: 40s}}}}", "80s")
    (finding,) = diagnose(texts).findings
    assert (finding.cause, finding.confidence) == ("udp-blocked", "medium")
    assert "UDP is blocked or late" in finding.summary
    assert possible_causes(finding)[1].startswith("udp-delayed")
    assert "For udp-delayed, " in finding.decide


# --- lines that contradict a cause ----------------------------------------------------------------


def test_vote_requests_end_a_partition_and_a_lone_join_explains_the_rest():
    diagnosis = diagnose(texts_in(JOINED_ITSELF))
    assert causes(diagnosis) == [("partition", "node-3", "high"), ("join-failed", "node-3", "high")]
    partition, join = diagnosis.findings
    assert "did not rejoin, although it was in contact with node-1 again 92 s" in partition.summary
    ((start, end),) = partition.fault.intervals
    assert end - start == pytest.approx(92, abs=1)
    assert "rejecting vote request" in partition.evidence[-1].text
    assert "joined only itself and stopped retrying" in join.summary


def test_partition_lasts_if_no_line_contradicts_it():
    texts = without_lines(texts_in(JOINED_ITSELF), "rejecting vote")
    assert "was not back when the logs end" in diagnose(texts).findings[0].summary


@pytest.mark.parametrize("step", ["kill: node-3", "partition: node-3", "partition: 'node-[2-3]'"])
@pytest.mark.parametrize(
    "message",
    [
        "[WARN]  agent.server.raft: rejecting vote request since we have a leader: from={}:8300",
        "[WARN]  agent.server.raft: rejecting vote request since our last term is greater:"
        " candidate={}:8300 last-term=4 last-candidate-term=3",
        "[WARN] raft: Rejecting vote request from {}:8300 since we have a leader: 10.0.0.1:8300",
        "[DEBUG] agent.server.memberlist.lan: memberlist: Stream connection from={}:40000",
    ],
)
def test_node_that_a_peer_hears_from_is_not_said_to_be_still_gone(step, message):
    texts = logs_of(CONSUL, f"{{at: 20s, {step}}}", "60s")
    assert "when the logs end" in diagnose(texts).findings[0].summary
    texts["node-1.log"] += f"\n2025-01-01T00:03:00.000Z {message.format('10.0.0.3')}\n"
    (finding,) = diagnose(texts).findings
    assert "in contact with node-1.global again 3 min later" in finding.summary
    assert "when the logs end" not in finding.summary
    assert "its own log ends" not in finding.summary


def test_quiet_node_that_only_the_other_side_accuses_has_not_crashed():
    texts = logs_of(CONSUL, "{at: 20s, partition: 'node-[2-3]'}", "60s")
    assert causes(diagnose(texts)) == [("partition", "node-2.global", "node-3.global", "high")]


def test_first_node_of_a_cluster_may_join_only_itself():
    texts = texts_in(JOINED_ITSELF)
    texts["node-3.log"] += (
        "2027-01-08T15:57:00.000Z [INFO]  agent.server.serf.lan:"
        " serf: EventMemberJoin: node-1 10.77.0.1\n"
    )
    assert "join-failed" not in [finding.cause for finding in diagnose(texts).findings]


@pytest.mark.parametrize(
    ("addresses", "is_fault"), [("10.77.0.3, 10.77.0.1", True), ("10.77.0.3", False)]
)
def test_new_node_that_joins_only_itself_is_a_fault_if_it_has_other_seeds(addresses, is_fault):
    log = texts_in(JOINED_ITSELF)["node-3.log"]
    log = log[log.rindex("==> Starting Consul agent") :]
    log = re.sub(r"lan_addresses=.*", f'lan_addresses="[{addresses}]"', log)
    found = [finding.cause for finding in diagnose({"node-3.log": log}).findings]
    assert ("join-failed" in found) == is_fault


def test_join_of_the_wan_pool_is_not_a_lone_join():
    texts = without_lines(texts_in(JOINED_ITSELF), r"\(LAN\) joined")
    texts["node-3.log"] = texts["node-3.log"].replace("cluster=LAN", "cluster=WAN")
    assert "join-failed" not in [finding.cause for finding in diagnose(texts).findings]


def test_join_is_not_called_lone_if_the_log_lacks_the_membership_events():
    texts = texts_in(JOINED_ITSELF)
    texts |= without_lines({"node-3.log": texts["node-3.log"]}, "EventMemberJoin")
    assert "join-failed" not in [finding.cause for finding in diagnose(texts).findings]


def test_newer_term_of_a_restarted_server_is_why_the_leader_stepped_down():
    diagnosis = diagnose(texts_in(DEPOSED))
    assert causes(diagnosis) == [("leader-loss", "node-1", "node-3", "high")]
    (finding,) = diagnosis.findings
    assert finding.summary.startswith("node-2 stepped down 3 times, because node-1 and node-3 had")
    assert finding.impact.elections == 3
    assert any("peer has newer term" in line.text for line in finding.evidence)
    assert not [group for group in diagnosis.unexplained if "newer term" in group.message]


def test_origin_of_a_newer_term_is_not_established_without_the_election():
    texts = without_lines(texts_in(DEPOSED), "rejecting vote|starting election")
    (finding,) = diagnose(texts).findings
    assert finding.summary.endswith("because node-1 and node-3 had a newer Raft term.")
    assert (facts(finding)[0], finding.advice) == ("not established", ())
