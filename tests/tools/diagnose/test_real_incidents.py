"""Diagnosis rules applied to real Consul, Nomad, Serf and Alertmanager logs."""

import re

import pytest

from reproduce.diagnosis.consul import record
from reproduce.diagnosis.recorded import single_logs
from reproduce.diagnosis.scoring import HEALTHY, diagnose
from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.reading.reader import read_texts
from tests.tools.diagnose.rewritten import INCIDENTS

each_incident = pytest.mark.parametrize("incident", INCIDENTS.values(), ids=INCIDENTS)


@each_incident
def test_single_finding_matches_injected_cause_and_node(incident):
    logs = read_texts(incident.texts)
    # Intact logs need no corrections.
    assert not any(log.skew for log in logs.logs)
    assert not [note for note in logs.notes if "wrapped" in note or "duplicated" in note]
    found = [(one.cause, one.nodes, one.confidence) for one in analyse(logs)]
    uncertain = {"leader-loss": "low", "cluster-wide": "medium", "udp-blocked": "medium"}
    confidence = uncertain.get(incident.cause, "high")
    assert found == ([] if incident.cause == HEALTHY else [(*incident[1:3], confidence)])


@each_incident
def test_a_single_log_never_gives_a_confident_wrong_answer(incident):
    for result in map(diagnose, single_logs(incident)):
        assert all(map(result.is_right, result.confident)), str(result)
        # The diagnosis may blame the healthy node that wrote the log only if all nodes are
        # partitioned.
        if result.findings and incident.nodes:
            assert set() < set(result.findings[0].nodes) <= set(incident.nodes), str(result)
        for finding in result.findings:
            assert bool(finding.decide) == (finding.confidence != "high")


@pytest.mark.parametrize(
    "name", ["consul-deaf", "consul-udp", "consul-kill", "consul-blackout", "consul-freeze-debug"]
)
def test_cause_is_found_in_merged_logs_without_writer_names(name):
    incident = INCIDENTS[name]
    lines = [line.strip() for text in incident.texts.values() for line in text.splitlines()]
    merged = "\n".join(sorted(line for line in lines if re.search("memberlist:|serf:", line)))
    result = diagnose(incident._replace(texts={"all.log": merged}))
    assert result.is_top_right, str(result)
    assert all(map(result.is_right, result.confident)), str(result)


@pytest.mark.parametrize("name", ["consul-freeze-debug", "serf-freeze-debug", "consul-udp"])
def test_warnings_and_errors_suffice_to_identify_the_node(name):
    incident = INCIDENTS[name]
    texts = {
        path: re.sub(r".*\[(INFO|DEBUG)].*\n", "", text) for path, text in incident.texts.items()
    }
    result = diagnose(incident._replace(texts=texts))
    assert result.is_top_right, str(result)


def test_anonymous_excerpts_are_not_mistaken_for_one_side_of_a_partition():
    incident = INCIDENTS["consul-blackout"]
    excerpts = [
        text[text.rfind("\n", 0, text.index("Suspect")) :] for text in incident.texts.values()
    ]
    result = diagnose(incident._replace(texts=dict(zip("abcdefg", excerpts, strict=True))))
    assert result.is_top_right, str(result)


def test_finding_includes_log_lines_and_product_port():
    incident = INCIDENTS["consul-udp"]
    (finding,) = diagnose(incident).findings
    for event in finding.evidence:
        assert "Was able to connect" in incident.texts[event.file].splitlines()[event.line - 1]
    assert "port 8301, to and from n4" in finding.advice[0]
    assert not finding.is_tunable


def test_inferred_faults_approximate_injected_faults():
    (pauses,) = diagnose(INCIDENTS["serf-freeze-debug"]).findings
    assert [end - start for start, end in pauses.fault.intervals] == pytest.approx(
        [10] * 3, abs=1.5
    )
    (loss,) = diagnose(INCIDENTS["serf-loss-debug"]).findings
    assert loss.fault.loss == pytest.approx(0.3, abs=0.08)


@pytest.mark.real_clock
@pytest.mark.needs("consul", "namespaces")
@pytest.mark.long
def test_live_consul_incident_is_diagnosed(tmp_path):
    result = diagnose(record("udp", tmp_path))
    assert result.is_top_right, str(result)


def test_stated_pause_length_is_within_a_probe_interval_of_the_real_10_s():
    (pauses,) = diagnose(INCIDENTS["consul-freeze-debug"]).findings
    assert "3 times for about 9 s" in pauses.summary
