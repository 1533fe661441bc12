"""A cause, a duration or a remedy is stated only if the input shows it."""

import re
import tarfile
from pathlib import Path

import pytest

from reproduce.diagnosis.recorded import recorded_incidents, single_logs
from swimnomad.tools.diagnose.descriptions import facts, possible_causes, without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose
from tests.tools.diagnose.simulated import logs_of

DIRECTORY = Path(__file__).with_name("unproved")
NOMAD_BANNER = """\
==> Starting Nomad agent...
                Region: global (DC: dc1)
                Server: true
               Version: {version}
"""


def texts_in(name):
    with tarfile.open(DIRECTORY / name) as archive:
        return {file.name: archive.extractfile(file).read().decode() for file in archive}


def diagnose_file(directory, name, text):
    (directory / name).write_text(text)
    return diagnose(directory / name)


def test_partition_that_outlasts_the_logs_has_no_end():
    texts = logs_of("nodes: 6, product: consul", "{at: 70s, partition: node-3}", "10m")
    (finding,) = diagnose(texts).findings
    assert re.match(
        r"node-3.global was cut off from the network and was not back when the logs end,"
        r" [89] min later;",
        finding.summary,
    )
    assert facts(finding)[-1].startswith("first seen ")


@pytest.mark.parametrize(
    ("step", "phrase"),
    [
        ("partition: [node-2, node-3]", "had not healed when the logs end, "),
        ("kill: node-3", "was not back when the logs end, "),
        ("pause: node-3", "was not back when the logs end, "),
        ("block: {target: node-3, transport: udp}", "for at least "),
        ("loss: {target: node-3, rate: 60%}", "for at least "),
        ("loss: {rate: 60%}", "for at least "),
    ],
)
def test_fault_that_outlasts_the_logs_has_no_final_duration(step, phrase):
    texts = logs_of("nodes: 6, product: consul, start: converged", f"{{at: 20s, {step}}}", "2m")
    summary = diagnose(texts).findings[0].summary
    assert phrase in summary
    assert "for about" not in summary


def test_fault_that_a_quiet_period_follows_has_a_duration():
    steps = "{at: 20s, block: {target: node-3, transport: udp, for: 40s}}"
    steps += ", {at: 2m, leave: node-6}"  # A healthy cluster logs nothing that shows the time.
    texts = logs_of("nodes: 6, product: consul, start: converged", steps, "3m")
    assert re.search(r"for about (3\d|40) s", diagnose(texts).findings[0].summary)


@pytest.mark.parametrize("version", ["1.13.6", "1.7.3"])
def test_deep_intent_queue_alone_has_no_cause(version):
    text = (DIRECTORY / "queue-on-1.13.log").read_text().replace("1.13.6", version)
    diagnosis = diagnose({"srv-1.log": text})
    assert not diagnosis.findings
    (group,) = diagnosis.unexplained
    assert group.count == 40
    assert not re.search("(?i)upgrade|rebroadcast|prune", group.meaning + group.check)


@pytest.mark.parametrize(("version", "can_prune"), [("1.6.2", False), ("1.6.3", True)])
def test_advice_names_only_flags_that_the_version_has(version, can_prune):
    banner = NOMAD_BANNER.format(version=version)
    files = (DIRECTORY.with_name("excerpts") / "nomad-advice").iterdir()
    (finding,) = diagnose({file.name: banner + file.read_text() for file in files}).findings
    (command,) = (sentence for sentence in finding.advice if "force-leave" in sentence)
    assert ("-prune" in command) == can_prune


def test_empty_protocol_range_is_not_blamed_on_an_upgrade():
    diagnosis = diagnose(DIRECTORY / "empty-range.log")
    assert (diagnosis.findings, len(diagnosis.unexplained)) == ((), 2)
    for group in diagnosis.unexplained:
        assert group.meaning.startswith("Some member has announced 0")
        assert "upgrade" not in group.check.lower()


def test_other_protocol_ranges_are_not_blamed_on_versions_of_zero():
    text = (DIRECTORY / "empty-range.log").read_text().replace("[1, 0]", "[3, 5]")
    meanings = [group.meaning for group in diagnose({"n1.log": text}).unexplained]
    assert [meaning.startswith("The named member speaks") for meaning in meanings] == [True, True]


def test_election_after_a_merge_has_no_cause_and_no_remedy():
    election, crash = diagnose(DIRECTORY / "consul-merged.tar.gz").findings
    assert facts(election)[0] == "not established"
    assert possible_causes(election) == ("Possible", "leader-loss")
    assert (election.advice, election.is_tunable) == ((), False)
    assert (crash.cause, crash.nodes) == ("crash", ("a-c1",))


def test_node_that_reaches_only_two_peers_is_a_partial_mesh():
    (finding,) = diagnose(DIRECTORY / "consul-half-cut.tar.gz").findings
    assert (finding.cause, finding.nodes) == ("partial-mesh", ("node-13",))
    assert finding.summary.startswith("node-13 and 10 of its peers")
    assert "reached node-1 and node-12" in finding.summary


def test_blocked_paths_are_not_packet_loss_without_the_logs_of_the_bridges():
    texts = texts_in("consul-half-cut.tar.gz")
    del texts["node-1.log"], texts["node-12.log"]
    (finding,) = diagnose(texts).findings
    assert (facts(finding)[0], finding.advice) == ("not established", ())
    assert "loses" not in finding.summary


def test_writer_is_not_blamed_for_the_suspicions_of_two_peers():
    diagnosis = diagnose(DIRECTORY / "two-accusers.log")
    assert not diagnosis.findings
    assert without_findings(diagnosis).startswith("No cause was identified")


@pytest.mark.slow
def test_only_findings_with_low_confidence_lack_advice():
    parts = (part for whole in recorded_incidents() for part in single_logs(whole))
    findings = [finding for part in parts for finding in diagnose(part.texts).findings]
    pairs = {(finding.confidence, bool(finding.advice)) for finding in findings}
    assert pairs == {("high", True), ("medium", True), ("low", False)}


def test_probe_timeout_of_a_whole_interval_is_a_misconfiguration():
    (finding,) = diagnose(DIRECTORY / "probe-timeout.hcl").findings
    assert finding.cause == "misconfiguration"
    assert "a probe timeout of 1s and a probe interval of 1s" in finding.summary
    assert [line.line for line in finding.evidence] == [5]


@pytest.mark.parametrize(
    ("block", "settings", "is_wrong"),
    [
        ("gossip_lan", 'probe_timeout = "500ms"', False),
        ("gossip_lan", 'probe_timeout = "1s"\nprobe_interval = "2s"', False),
        ("gossip_lan", 'probe_timeout = "2s"\nprobe_interval = "${INTERVAL}"', False),
        ("gossip_lan", 'probe_interval = "400ms"', True),
        ("gossip_wan", 'probe_timeout = "4s"', False),
        ("gossip_wan", 'probe_timeout = "5s"', True),
    ],
)
def test_probe_timeout_is_compared_with_the_interval_of_its_pool(
    tmp_path, block, settings, is_wrong
):
    text = f'retry_join = ["192.0.2.1"]\n{block} {{\n{settings}\n}}\n'
    assert len(diagnose_file(tmp_path, "consul.hcl", text).findings) == is_wrong


def test_probe_timeout_is_read_from_flags(tmp_path):
    command = "alertmanager --cluster.peer=am-1:9094 --cluster.probe-timeout=2s\n"
    (finding,) = diagnose_file(tmp_path, "alertmanager.sh", command).findings
    assert "gives Alertmanager a probe timeout of 2s" in finding.summary


def consul_log(*lines):
    """Return a log of Consul from pairs of a time in seconds and a message."""
    return "".join(
        f"2026-03-01T10:{seconds // 60:02}:{seconds % 60:02}.000Z {message}\n"
        for seconds, message in lines
    )


def failure_of(node, host, seconds):
    prefix = "[INFO]  agent.server.memberlist.lan: memberlist:"
    confirmed = "(2 peer confirmations)"
    return (
        (seconds, f"{prefix} Suspect {node} has failed, no acks received"),
        (seconds + 2, f"{prefix} Suspect {node} has failed, no acks received"),
        (seconds + 4, f"{prefix} Marking {node} as failed, suspect timeout reached {confirmed}"),
        (seconds + 4, f"[INFO]  agent.server.serf.lan: serf: EventMemberFailed: {node} {host}"),
    )


def join_of(node, host, seconds):
    return (seconds, f"[INFO]  agent.server.serf.lan: serf: EventMemberJoin: {node} {host}")


def test_next_step_does_not_name_a_member_that_has_failed():
    (finding,) = diagnose({"a.log": consul_log(*failure_of("b", "10.0.0.2", 0))}).findings
    assert finding.decide.startswith("Run `swimnomad diagnose http://ADDRESS:8500`")


def test_next_step_does_not_name_a_member_that_needs_a_reconnect():
    log = consul_log(
        (0, "[INFO]  agent.server.serf.lan: serf: attempting reconnect to b 10.0.0.2:8301"),
        (9, "[WARN]  agent.server.raft: failed to contact quorum of nodes, stepping down"),
    )
    assert "http://ADDRESS:8500" in without_findings(diagnose({"a.log": log}))


def test_outages_of_very_different_lengths_are_given_as_a_range():
    b = ("b", "10.0.0.2")
    log = consul_log(*failure_of(*b, 0), join_of(*b, 90), *failure_of(*b, 95), join_of(*b, 101))
    (finding,) = diagnose({"a.log": log}).findings
    assert "stopped responding twice for about 7 s to 91 s" in finding.summary


def test_packet_loss_is_possible_if_the_summary_says_so():
    timeout = (
        "[ERROR] agent.server.memberlist.lan: memberlist: Failed fallback ping:"
        " read tcp 10.0.0.1:40000->10.0.0.2:8301: i/o timeout"
    )
    first, second, _, failure = failure_of("b", "10.0.0.2", 0)
    log = consul_log((0, timeout), first, (2, timeout), second, failure)
    (finding,) = diagnose({"a.log": log}).findings
    assert "whether it stalled or packets were lost" in finding.summary
    assert "packet-loss" in possible_causes(finding)[1]


@pytest.mark.parametrize(
    "attempt",
    [
        "agent.server: Found expected number of peers, attempting bootstrap: peers=10.0.0.1:8300",
        "nomad: found expected number of peers, attempting to bootstrap cluster...",
        "consul: Attempting bootstrap with nodes: [10.0.0.1:8300 10.0.0.2:8300]",
    ],
)
def test_bootstrap_settings_are_not_blamed_once_enough_servers_have_joined(attempt):
    no_leader = '[ERROR] agent: Coordinate update error: error="No cluster leader"'
    log = consul_log(
        (0, "[WARN]  agent.server.raft: no known peers, aborting election"),
        *((seconds, no_leader) for seconds in (5, 20, 40)),
        (45, f"[INFO]  {attempt}"),
    )
    (finding,) = diagnose({"a.log": log}).findings
    assert "tried to bootstrap" in finding.summary
    assert (facts(finding)[0], finding.advice) == ("not established", ())
