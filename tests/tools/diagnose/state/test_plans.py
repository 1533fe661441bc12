"""The repairs for particular combinations of faults."""

import json
import subprocess
from itertools import product
from pathlib import Path

import pytest
from msgspec.structs import replace

from swimnomad.tools.diagnose.state.assessment import assess
from tests.cli.cli_support import CommandLine
from tests.tools.diagnose.state.saved import edited_state, peers_files
from tests.tools.diagnose.state.worlds import Server, raft_state


def repairs_by_premises(servers, leader=None, product="nomad", **options):
    (finding, *_) = assess(raft_state(product, servers, leader, **options)).findings
    return {
        " ".join(sorted(f"{one.kind}:{','.join(one.nodes)}" for one in repair.premises)): repair
        for repair in finding.repairs
    }


def outline(repair):
    """Return each step's node, and its action or the verb of its command."""
    verbs = ("list-peers", "remove-peer", "force-leave", "join", "cp", "mv")
    return [
        f"{step.node} {next((verb for verb in verbs if verb in step.command.split()), step.action)}"
        for step in repair.steps
    ]


def test_each_combination_of_stopped_and_gone_voters_has_a_repair():
    repairs = repairs_by_premises([Server(1), Server(2, "stopped"), Server(3, "stopped")])
    assert {premises: outline(repair) for premises, repair in repairs.items()} == {
        "stopped:n2,n3": ["n2 start", "n3 start"],
        "gone:n3 stopped:n2": ["n2 start", "n1 list-peers", "n1 remove-peer", "n1 force-leave"],
        "gone:n2 stopped:n3": ["n3 start", "n1 list-peers", "n1 remove-peer", "n1 force-leave"],
        "gone:n2,n3": ["n1 stop", "n1 cp", "n1 write", "n1 start"],
    }
    assert repairs["gone:n3 stopped:n2"].condition == "n2 still has its data, but n3 does not"
    assert repairs["gone:n2,n3"].risk == "Writes that only n2 and n3 had are lost."


@pytest.mark.parametrize("moved", [2, 3])
def test_moved_voters_of_raft_protocol_2_are_not_taken_for_stopped_ones(moved):
    state = raft_state("nomad", [Server(n, has_moved=n <= moved) for n in (1, 2, 3)])

    def by_address(view):
        peers = tuple(replace(peer, id="") for peer in view.peers)
        return replace(view, peers=peers, raft=replace(view.raft, protocol=2))

    readings = [replace(one, views=tuple(map(by_address, one.views))) for one in state.readings]
    (finding,) = assess(replace(state, readings=tuple(readings))).findings
    assert finding.cause == "address-change"
    assert {step.node for repair in finding.repairs for step in repair.steps} == {"n1", "n2", "n3"}
    assert "192.0.2.101:8300" in json.loads(peers_files(finding)[0])


@pytest.mark.parametrize("first", [Server(1), Server(1, index=0), Server(1, index=20)])
@pytest.mark.parametrize("second", [Server(2), Server(2, "stopped"), Server(2, index=0)])
def test_unknown_hung_address_may_be_a_silent_server(first, second):
    state = raft_state("nomad", [first, second, Server(3, "hung", has_moved=True)])
    (finding, *_) = assess(state).findings
    outlines = [steps for steps in map(outline, finding.repairs) if "n3 start" in steps]
    assert outlines
    for steps in outlines:
        assert "192.0.2.103 manual" not in steps[: steps.index("n3 start")]
    assert any(line.startswith("192.0.2.103 may be a silent node") for line in finding.advice)


def test_empty_server_is_stopped_before_an_unread_one_returns():
    """On real Nomad, the outdated n2 won with the vote of n1, and truncated the log of n3."""
    servers = [Server(1, index=0, seat="none"), Server(2, "stopped"), Server(3)]
    repair = repairs_by_premises(servers)["stopped:n2"]
    # The configuration of n2 may prevent an election, so n1 returns only after another diagnosis.
    assert outline(repair) == ["n1 stop", "n2 start"]
    assert "run this command again" in repair.risk


def test_outdated_server_is_stopped_in_case_the_returning_voter_is_empty():
    """On real Consul, the outdated n1 won with the vote of the empty n2, and n3 lost a write."""
    state = raft_state("consul", [Server(1, index=10), Server(2, "stopped"), Server(3)])

    def without_n1(view):
        return replace(view, peers=view.peers[1:]) if view.name == "n3" else view

    readings = (replace(one, views=tuple(map(without_n1, one.views))) for one in state.readings)
    (finding,) = assess(replace(state, readings=tuple(readings))).findings
    assert outline(finding.repairs[0]) == ["n1 stop", "n2 start", "n3 list-peers", "n1 start"]


def test_peers_json_waits_for_the_log_of_a_server_that_must_be_started_first():
    servers = [Server(1), *(Server(number, "stopped") for number in (2, 3, 4))]
    repair = repairs_by_premises(servers)["gone:n3,n4 stopped:n2"]
    assert outline(repair) == ["n2 start"]
    assert "run this command again" in repair.risk


def test_restart_that_costs_the_quorum_is_announced():
    servers = [Server(1), Server(2), Server(3, seat="none", clone_of=2)]
    assert "Writes fail" in repairs_by_premises(servers, 1, "consul")["copy:n2"].risk


@pytest.mark.parametrize("running", [1, 2, 3])
def test_only_the_newest_log_can_win_the_election_after_peers_json(running):
    for indexes in product((10, 20, 30), repeat=running):
        servers = [Server(number, index=index) for number, index in enumerate(indexes)]
        servers += [Server(number, "stopped") for number in range(running, 7)]
        (finding,) = assess(raft_state("consul", servers)).findings
        (content,) = set(peers_files(finding))
        listed = [indexes[int(peer["id"][2:])] for peer in json.loads(content)]
        behind = sum(index < max(indexes) for index in listed)
        assert listed.count(max(indexes)) == indexes.count(max(indexes))
        assert behind < len(listed) // 2 + 1


@pytest.mark.parametrize(
    ("last_contact", "term", "has_repairs"),
    [(12.0, 3, False), (None, 3, True), (60.0, 3, True), (2.0, 38, True)],
)
def test_election_gets_no_repair_until_it_has_lasted(last_contact, term, has_repairs):
    servers = [Server(1), Server(2), Server(3)]
    state = raft_state("consul", servers, last_contact=last_contact)

    def in_term(view):
        return replace(view, raft=replace(view.raft, term=term))

    readings = (replace(one, views=tuple(map(in_term, one.views))) for one in state.readings)
    (finding,) = assess(replace(state, readings=tuple(readings))).findings
    assert (finding.cause, bool(finding.repairs)) == ("no-leader", has_repairs)
    assert peers_files(finding) == []


def test_firewall_may_be_on_either_side_if_neither_lists_the_other():
    repairs = repairs_by_premises([Server(1), Server(2, gossips=False)], 1, expect=2)
    assert set(repairs) == {"not-joined:n2,n1", "gossip-port:n2,n1"}
    assert "firewall of 192.0.2.1 too" in repairs["gossip-port:n2,n1"].steps[0].content


def test_pasted_steps_run_no_command_from_a_name_or_a_path(capsys, monkeypatch, tmp_path):
    def rename(item):
        return replace(item, name=item.name + "$(touch MARK)")

    def edit(view):
        members = view.members and tuple(map(rename, view.members))
        return replace(rename(view), members=members, raft_directory="/my data$(touch MARK)/raft")

    monkeypatch.chdir(tmp_path)
    Path("state.json").write_bytes(edited_state("consul-quorum-lost", edit).to_json())
    text = CommandLine(capsys, monkeypatch)("diagnose", "state.json").out
    steps = [line for line in text.splitlines() if line.startswith("    on ")]
    assert any(" write '/my data" in line for line in steps)
    # The only programs are `touch` and `on`, which does nothing.
    for line in steps:
        script = f"on() {{ :; }}; touch() {{ : >MARK; }}; PATH=; {line}"
        subprocess.run(["sh", "-c", script], capture_output=True, check=False)
    assert not Path("MARK").exists()


def test_either_side_of_merged_installations_can_be_kept():
    servers = [Server(number, data="ours" if number <= 3 else "theirs") for number in range(1, 7)]
    repairs = repairs_by_premises(servers, leader=1)
    assert set(repairs) == {"keep-data:n1,n2,n3", "keep-data:n4,n5,n6"}
    assert repairs["keep-data:n4,n5,n6"].risk.startswith("All data of n1, n2 and n3 remains only")


def test_many_silent_servers_are_planned_together():
    servers = [Server(number, "running" if number <= 5 else "stopped") for number in range(1, 26)]
    stopped, gone = repairs_by_premises(servers).values()
    assert [step.action for step in stopped.steps] == ["start"] * 20
    assert [step.action for step in gone.steps].count("write") == 5


def test_fault_of_the_leader_comes_before_those_of_other_servers():
    state = raft_state("nomad", [Server(1), Server(2), Server(3, gossips=False)], 1)
    readings = (
        replace(one, views=tuple(replace(view, reaches_leader=False) for view in one.views))
        for one in state.readings
    )
    findings = assess(replace(state, readings=tuple(readings))).findings
    assert [(one.cause, one.nodes) for one in findings] == [
        ("rpc-failure", ("n1",)),
        ("isolated", ("n3",)),
    ]
