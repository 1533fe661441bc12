"""Real incidents that do not reduce to a single gossip fault."""

import json
import re
from functools import cache

import pytest

from reproduce.diagnosis.recorded import MIXED, recorded_incidents, single_logs
from reproduce.diagnosis.scoring import HEALTHY
from swimnomad.tools.diagnose.descriptions import outages, without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose

INCIDENTS = {incident.title: incident for incident in recorded_incidents(MIXED)}
TRUTH = json.loads((MIXED / "truth.json").read_bytes())


@cache
def diagnosed(name):
    return diagnose(INCIDENTS[name].texts)


@pytest.mark.parametrize("name", INCIDENTS)
def test_findings_match_injected_causes_and_nodes(name):
    incident, diagnosis = INCIDENTS[name], diagnosed(name)
    if incident.cause == HEALTHY:
        assert not diagnosis.findings
        assert without_findings(diagnosis).startswith("No evidence of a fault")
        return
    count = len(incident.nodes) if incident.cause == "crash" else 1
    also = [TRUTH[name]["also"]] if "also" in TRUTH[name] else []
    assert [one.cause for one in diagnosis.findings] == [incident.cause] * count + also
    assert {node for one in diagnosis.findings for node in one.nodes} == set(incident.nodes)


def assert_only_faulty_nodes_are_blamed(single):
    for finding in diagnose(single.texts).findings:
        if finding.confidence != "low":
            assert single.cause != HEALTHY, single.title
            assert set(finding.nodes) <= set(single.nodes), single.title


def test_first_log_alone_does_not_implicate_healthy_nodes():
    for incident in INCIDENTS.values():
        assert_only_faulty_nodes_are_blamed(next(single_logs(incident)))


@pytest.mark.slow
def test_no_single_log_implicates_healthy_nodes():
    for incident in INCIDENTS.values():
        for single in single_logs(incident):
            assert_only_faulty_nodes_are_blamed(single)


def test_one_log_cannot_distinguish_a_planned_restart_from_a_crash():
    text = INCIDENTS["consul-rolling-sigterm"].texts["client-1.log"]
    findings = diagnose({"client-1.log": text}).findings
    assert findings
    assert all("stopped or crashed" in finding.summary for finding in findings)


def test_leaderless_time_is_close_to_the_measured_value():
    impacts = [finding.impact for finding in diagnosed("consul-leader-kills").findings]
    assert [impact.elections for impact in impacts] == [2, 2, 2]
    # Total of the six outages measured by polling the HTTP API.
    assert sum(impact.leaderless_s for impact in impacts) == pytest.approx(84.2, rel=0.1)


@pytest.mark.parametrize(
    ("name", "pattern", "is_ongoing"),
    [
        ("consul-quorum-lost", r"no leader for at least 5\d s, and still has none", True),
        ("consul-leader-paused", r"no leader .* \(1 election\)", False),
        ("consul-expect-too-high", "no leader", True),
        ("loki-kill-two", "Ring reads or writes failed", True),
    ],
)
def test_an_outage_is_reported_once(name, pattern, is_ongoing):
    findings = diagnosed(name).findings
    (sentence,) = outages(findings)
    assert re.search(pattern, sentence)
    assert findings[0].impact.ongoing == is_ongoing


@pytest.mark.parametrize("name", ["consul-mtu-blackhole", "consul-tls-mismatch", "loki-kill"])
def test_minority_fault_is_not_an_outage(name):
    assert outages(diagnosed(name).findings) == []


@pytest.mark.parametrize(
    ("name", "phrase"),
    [
        ("consul-expect-too-high", "3 servers joined, but `bootstrap_expect` is 5"),
        ("consul-mtu-blackhole", "MTU"),
        ("nomad-all-servers-new-ips", "Raft holds the old addresses"),
        ("nomad-join-wrong-port", "is for RPC, not for gossip"),
        ("loki-partition", "do not show that the sides merged again"),
        ("loki-partition-2", "It has healed"),
        ("loki-partition-3", "rejoin_interval"),
        ("loki-partition-rejoin", "It has healed"),
    ],
)
def test_finding_includes_a_remedy(name, phrase):
    finding = diagnosed(name).findings[0]
    assert phrase in " ".join([finding.summary, *finding.advice])


@pytest.mark.parametrize("name", [name for name in INCIDENTS if name.startswith("loki")])
def test_dskit_advice_omits_udp_and_suspicion_timeout(name):
    for finding in diagnosed(name).findings:
        assert not re.search(
            "(?i)udp|suspicion timeout", " ".join([finding.decide, *finding.advice])
        )


def test_lossy_dskit_node_is_identified_without_a_name_to_address_mapping():
    incident = INCIDENTS["loki-loss-one"]
    texts = {path: re.sub(r".*Push/Pull.*\n", "", text) for path, text in incident.texts.items()}
    (finding,) = diagnose(texts).findings
    assert (finding.cause, finding.nodes) == ("packet-loss", incident.nodes)
