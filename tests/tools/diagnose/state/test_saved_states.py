"""The verdicts and repairs for the saved answers of real programs."""

import json

import msgspec
import pytest
from msgspec.structs import replace

from reproduce.repairs.selection import applicable_steps
from reproduce.repairs.states import STATES
from reproduce.repairs.trial import saved_path
from swimnomad.clusters.state.saved import ClusterState, load_state
from swimnomad.errors import ConfigError
from swimnomad.products.state.views import Gap, NodeView
from swimnomad.tools.diagnose.diagnosis import diagnose
from swimnomad.tools.diagnose.page import diagnosis_page
from swimnomad.tools.diagnose.state.assessment import assess
from tests.tools.diagnose.state.saved import SAVED, edited, peers_files, reported, saved


@pytest.mark.parametrize("name", [name for name in STATES if STATES[name].has_repair])
def test_saved_state_gives_the_steps_that_repaired_it(name):
    state, path = STATES[name], saved_path(SAVED, name)
    diagnosis = diagnose(path)
    result = json.loads(diagnosis.to_json())
    steps = applicable_steps(result["findings"], state.cause, state.premises)
    assert steps == json.loads(path.read_text())["executed"]
    assert len(result["findings"]) == bool(state.cause) + bool(state.then)
    assert result["state"]["verdict"] == state.verdict
    assert f'id="summary">{state.verdict.capitalize()}.' in diagnosis_page(diagnosis)


@pytest.mark.parametrize("name", [name for name in STATES if not STATES[name].has_repair])
def test_state_without_a_repair_gets_its_verdict(name):
    assessment = assess(saved(name))
    assert assessment.verdict == STATES[name].verdict != "healthy"
    assert " ".join(finding.cause for finding in assessment.findings) == STATES[name].cause


def test_leader_that_deposes_itself_gets_the_steps_that_repaired_it():
    """n1 is at the address of n2. That sometimes heals by itself, so it is not in `STATES`."""
    path = SAVED / "transient/nomad-leader-deposes-itself.json"
    findings = json.loads(diagnose(path).to_json())["findings"]
    steps = applicable_steps(findings, "no-leader", "gone")
    assert steps == json.loads(path.read_text())["executed"]
    assert "firewall" not in str(findings)


def test_hung_server_at_a_stopped_voters_address_is_one_node():
    """n1 is at 10.77.0.3, the address of a stopped voter, and hangs in the last reading."""
    (finding,) = assess(load_state(SAVED / "transient/consul-double-voter-hangs.json")).findings
    nodes = {step.node for repair in finding.repairs for step in repair.steps}
    assert nodes == {"n1", "n2", "former-10.77.0.3", "former-10.77.0.4", "10.77.0.5"}


def test_no_peers_json_for_a_server_whose_voters_are_alive_in_another_region():
    (finding,) = assess(saved("nomad-wrong-region-asked-alone")).findings
    assert peers_files(finding) == []
    assert finding.summary == "n3 knows of no leader, and n1 and n2 were not asked."


def test_restarted_survivor_with_acls_says_what_the_api_cannot_tell():
    (finding,) = assess(saved("nomad-acl-restarted")).findings
    assert "The API does not show the servers' IDs" in " ".join(finding.advice)
    assert finding.repairs[0].steps[0].action == "start"
    # Nomad 1.11 removes a peer only by its ID.
    assert "-peer-address" not in str(finding.repairs)


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("dskit-merged-rings", "whether two installations have merged"),
        ("consul-followers-apart", "whether the followers can connect to each other"),
        ("nomad-followers-apart", "whether the followers can connect to each other"),
    ],
)
def test_fault_without_evidence_is_named_as_a_blind_spot(name, words):
    assert words in " ".join(assess(saved(name)).blind_spots)


def test_failing_elections_mention_expired_certificates():
    (finding,) = assess(saved("consul-expired-certificates")).findings
    assert "This may be an election" not in " ".join(finding.advice)
    assert "expired" in finding.repairs[-1].steps[0].content


@pytest.mark.parametrize("product", ["consul", "nomad"])
def test_closed_gossip_port_blames_only_its_own_server(product):
    state = saved(f"{product}-gossip-port-closed")
    leader = state.readings[0].views[0]
    (deaf,) = (member.name for member in leader.members if member.status != "alive")
    assert [finding.nodes for finding in assess(state).findings] == [(deaf,)]


def test_two_clusters_with_data_are_never_joined_before_one_is_emptied():
    (finding,) = assess(saved("consul-two-clusters")).findings
    for repair in finding.repairs:
        emptied = set()
        for step in repair.steps:
            emptied |= {step.node} if step.command.startswith("mv ") else set()
            assert " join " not in step.command or step.node in emptied


def test_no_peers_json_omits_a_running_server_that_cannot_be_read():
    def hide_n1(view):
        gap = Gap("/v1/agent/self", "status 403", "agent:read")
        unread = NodeView(url=view.url, name="n1", host=view.host, leader="", peers=view.peers)
        return replace(unread, gaps=(gap,)) if view.name == "n1" else view

    (finding,) = edited("consul-autopilot-shrank-for-good", hide_n1).findings
    assert finding.repairs
    assert all("10.77.0.1:8300" in content for content in peers_files(finding))


def test_relative_data_directory_is_left_to_the_operator():
    relative = edited("consul-quorum-lost", lambda view: replace(view, raft_directory="data/raft"))
    steps = relative.findings[0].repairs[-1].steps
    assert [step.action for step in steps] == ["stop", "manual", "manual", "start"]


@pytest.mark.parametrize(("order", "words"), [(1, "Seen in the last"), (-1, "Seen in the first")])
def test_trouble_that_does_not_last_is_unknown_and_gets_no_repair(order, words):
    healthy, broken = (saved(f"consul-{name}") for name in ("healthy", "failed-clients"))
    assessment = assess(ClusterState("consul", (healthy.readings[0], broken.readings[0])[::order]))
    assert "failed-members" not in [finding.cause for finding in assessment.findings]
    assert not assessment.is_healthy
    assert any(doubt.startswith(words) and "c7 and c8" in doubt for doubt in assessment.doubts)


def test_own_servers_that_lost_their_data_do_not_count_towards_the_quorum():
    (finding,) = reported("swimnomad-two-emptied").findings
    assert (finding.cause, finding.nodes) == ("no-quorum", ("s2", "s3"))
    (content,) = peers_files(finding)
    assert [peer["address"] for peer in json.loads(content)] == ["127.0.0.1:4647"]


def test_outage_is_not_reported_as_ended_if_the_nodes_stop_responding():
    first, *_, last = saved("consul-quorum-lost").readings
    hung = (NodeView(url=v.url, name=v.name, host=v.host, contact="hung") for v in last.views)
    assessment = assess(ClusterState("consul", (first, replace(last, views=tuple(hung)))))
    assert assessment.verdict == "unknown"
    (doubt,) = assessment.doubts
    assert doubt.startswith("Seen in the first reading, but not in the last:")
    assert "no leader" in doubt


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"swimnomad_cluster_state": 7}, "expected format 6, got 7"),
        ({"product": "serf"}, "unknown product"),
        ({"readings": []}, "no valid readings"),
        ({"readings": [{"time": "x"}]}, "damaged"),
    ],
)
def test_damaged_or_newer_file_is_rejected_with_the_cause(tmp_path, change, problem):
    document = msgspec.json.decode(saved("consul-healthy").to_json()) | change
    (tmp_path / "state.json").write_text(json.dumps(document))
    with pytest.raises(ConfigError, match=problem):
        diagnose(tmp_path / "state.json")
