"""Scenario inference from findings."""

import msgspec
import pytest

from reproduce.diagnosis.incidents import FAULTS
from reproduce.diagnosis.recorded import MIXED, recorded_incidents
from reproduce.diagnosis.scoring import HEALTHY
from swimnomad.errors import UsageError
from swimnomad.scenario.files.loader import load_text
from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.descriptions import coverage
from swimnomad.tools.diagnose.diagnosis import diagnose
from swimnomad.tools.diagnose.findings import Finding, InferredFault
from swimnomad.tools.diagnose.incident import incident_of
from swimnomad.tools.diagnose.reading.reader import read_texts
from swimnomad.tools.diagnose.reproduction import reproduce
from tests.tools.diagnose.rewritten import INCIDENTS

CAUSES = [cause for cause in FAULTS if cause != HEALTHY]
START = 1709287200
APPROXIMATED = {"consul-key", "consul-datacenter", "consul-starve"}
"""Incidents whose scenario injects a similar fault in place of the real one, or whose counts
depend on how often the agent retried its join."""
EXACT = [
    name for name, one in INCIDENTS.items() if one.cause in CAUSES and name not in APPROXIMATED
]


def logs_of(*members, hours=0, product="consul"):
    lines = [f"{START} serf: EventMemberJoin: {name} 10.0.0.1" for name in members]
    lines.append(f"{START + 3600 * hours + 40} agent: Synced node info")
    return read_texts({"a.log": "\n".join(lines)}, product=product)


def finding(cause, *nodes, intervals=((10, 20),)):
    times = tuple((START + start, end and START + end) for start, end in intervals)
    return Finding(cause, nodes, "high", START, START, "", fault=InferredFault(times))


def reproduced(name):
    logs = read_texts(INCIDENTS[name].texts)
    return reproduce(logs, analyse(logs))


@pytest.mark.slow
@pytest.mark.parametrize("name", EXACT)
def test_simulator_reproduces_each_incidents_main_symptom(name):
    main = max(reproduced(name).symptoms, key=lambda symptom: symptom.logged)
    assert min(main.simulated) / 1.5 <= main.logged <= max(main.simulated) * 1.5


def test_pauses_produce_a_scenario_and_a_valid_tune_command():
    reproduction = reproduced("consul-freeze-debug")
    scenario = load_text(reproduction.yaml)
    assert (scenario.cluster.product, len(scenario.cluster.nodes)) == ("consul", 7)
    assert [(step.word, step.args.target) for step in scenario.steps] == [("pause", ("n4",))] * 3
    counts = {symptom.name: symptom for symptom in reproduction.symptoms}
    assert (counts["refutations by n4"].logged, counts["refutations by n4"].simulated[0]) == (3, 3)
    assert reproduction.tune_command == "swimnomad tune --scenario incident.yaml"


@pytest.mark.parametrize(
    ("name", "setting"), [("consul-key", "encrypt"), ("consul-advertise", "advertise_addr")]
)
def test_a_misconfigured_node_restarts_with_the_wrong_setting(name, setting):
    logs = read_texts(INCIDENTS[name].texts)
    *_, restart = incident_of(logs, analyse(logs)).scenario.steps
    assert list(restart.args.overrides) == [setting]


def test_scenario_includes_servers_if_the_incident_caused_an_election():
    incident = next(one for one in recorded_incidents(MIXED) if one.title == "consul-leader-paused")
    logs = read_texts(incident.texts)
    cluster = incident_of(logs, analyse(logs)).scenario.cluster
    assert list(cluster.server_names) == ["server-1", "server-2", "server-3"]


def test_a_cause_without_a_scenario_step_is_skipped():
    logs, tls = logs_of("a", "b", "c"), finding("tls-mismatch", "b")
    assert [
        step.word for step in incident_of(logs, [tls, finding("crash", "c")]).scenario.steps
    ] == ["kill"]
    with pytest.raises(UsageError, match=r"no scenario step can inject tls-mismatch \(b\)"):
        incident_of(logs, [tls])


def test_no_tuning_is_suggested_for_firewall_faults_or_nomad():
    blocked = reproduce(logs_of("a", "b", "c"), [finding("udp-blocked", "b")])
    assert (blocked.remedy, blocked.tune_command) == (
        "No gossip setting can fix this (udp-blocked).",
        "",
    )
    pause = msgspec.structs.replace(finding("pause", "b"), is_tunable=True)
    nomad = reproduce(logs_of("a", "b", "c", product="nomad"), [pause])
    assert (nomad.remedy.split(" for ")[0], nomad.tune_command) == ("Nomad has no settings", "")


@pytest.mark.parametrize("cause", CAUSES)
def test_every_cause_has_a_valid_scenario(cause):
    logs, nodes = logs_of("a", "b", "c"), () if cause == "cluster-wide" else ("b",)
    for intervals in [((10, 20),), ((10, None),), ((10, 15), (12, 30)), ()]:
        incident = incident_of(logs, [finding(cause, *nodes, intervals=intervals)])
        assert incident.scenario.steps, intervals


def test_idle_hours_between_faults_are_omitted():
    pauses = finding("pause", "b", intervals=((10, 20), (7200, 7208)))
    incident = incident_of(logs_of("a", "b", "c", hours=3), [pauses, finding("crash", "c")])
    assert [step.word for step in incident.scenario.steps] == ["pause", "kill", "pause"]
    assert incident.scenario.duration < 200


def test_long_incident_is_truncated():
    blocked = finding("udp-blocked", "b", intervals=((10, None),))
    incident = incident_of(logs_of("a", "b", "c", hours=48), [blocked], members=5)
    assert incident.scenario.duration == 600
    assert incident.scenario.cluster.nodes == ("a", "b", "c", "peer-1", "peer-2")
    assert "only the start" in incident.notes[0]


@pytest.mark.parametrize(
    "strangers",
    [["db"] * 40, [f"damaged-{number}" for number in range(40)]],
    ids=["reused address", "corrupted packets"],
)
def test_name_in_an_unexpected_ping_is_not_a_member(strangers):
    lines = [f"{START} serf: EventMemberJoin: n{n} 10.0.0.{n}" for n in (1, 2, 3)]
    lines += [
        f"{START + second} memberlist: Got ping for unexpected node '{name}' from=10.0.0.2:8301"
        for second, name in enumerate(strangers)
    ]
    diagnosis = diagnose({"n1.log": "\n".join(lines)})
    assert "No log from n2 and n3." in coverage(diagnosis)
    incident = incident_of(diagnosis.clusters[0].logs, [finding("pause", "n3")])
    assert incident.scenario.cluster.nodes == ("n1", "n2", "n3")


def test_names_from_logs_cannot_change_the_scenario():
    names = ["*", "random", "leader", "a.eu", "a.us", "10.0.0.1", "true", "1e3", "x}\x1b,!!y:#"]
    reproduction = reproduce(logs_of(*names), [finding("crash", "*")])
    scenario = load_text(reproduction.yaml)
    assert scenario == reproduction.incident.scenario
    assert len(set(scenario.cluster.nodes)) == len(names)
    assert scenario.steps[0].args.target == ("node",)
    assert "\x1b" not in reproduction.yaml
