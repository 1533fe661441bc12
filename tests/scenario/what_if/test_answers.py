"""What-if questions that once had a wrong or incomplete answer, and others of their kind."""

import re
from pathlib import Path

import pytest

from swimnomad.cli import main
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

CONSUL = "cluster: {product: consul, nodes: 3, raft: true}\n"


def question(name):
    return Path(__file__).with_name(f"{name}.yaml").read_text()


def run(text, seed=1, on="sim"):
    return run_scenario(load_text(text, on), seed, RunOptions(on=on, has_journal=False))


def summary(result):
    return " ".join(result.summary)


def test_nomad_clients_of_a_hung_server_go_down():
    result = run(question("nomad-follower-paused"))
    assert not result.passed
    assert 3 <= result.running_clients_down <= 12
    assert "after the pause began" in result.headline


@pytest.mark.parametrize(
    ("old", "new"),
    [("pause:", "kill:"), ("clients: 30", "clients: 30, overrides: {heartbeat_grace: 45s}")],
)
def test_nomad_clients_leave_a_dead_server_at_once_and_a_hung_one_within_40_s(old, new):
    assert run(question("nomad-follower-paused").replace(old, new)).passed


@pytest.mark.parametrize(("product", "wait"), [("consul", "15s"), ("nomad", "60s")])
def test_follower_cannot_forward_to_a_leader_that_it_does_not_list(product, wait):
    result = run(question("forward-without-gossip").replace("consul", product).replace("15s", wait))
    assert result.facts["Client requests"] == "100 ok, 200 failed, 0 indeterminate"
    stalled = [outage for outage in result.write_outages if outage.reason]
    assert len(stalled) == 2
    assert all(one.reason.startswith(f"{one.source} did not list the leader") for one in stalled)
    assert re.findall(r"s from (node-\d)", result.headline) == [one.source for one in stalled]


def test_headline_names_the_server_that_autopilot_removed():
    result = run(question("autopilot-shrank"))
    assert not result.passed
    assert "only 1 of 2 voters" in result.headline
    assert "node-2 had been removed by Autopilot" in result.headline


def test_autopilot_is_not_blamed_for_a_leave():
    result = run(question("autopilot-shrank").replace("kill: node-2", "leave: node-2"))
    assert "node-2 had been removed from Raft" in result.headline


def test_min_quorum_prevents_the_outage():
    assert run(question("min-quorum")).passed
    with_role = question("min-quorum").replace("node-2", "follower")
    assert all(run(with_role, seed).passed for seed in range(3))


def test_headline_blames_frozen_disks_and_not_the_crash():
    headline = run(question("no-quorum-reason")).headline
    assert "node-2 and node-3 had a frozen disk" in headline
    assert "crash" not in headline


@pytest.mark.parametrize(
    ("fault", "reason", "lost_quorum"),
    [
        ("pause: {target: [follower, follower]", "were paused", True),
        ("disk: {target: [follower, follower], full: true", "had a full disk", True),
        ("block: {target: '*', transport: tcp", "could not reach", True),
        ("disk: {target: leader, frozen: true", "the leader node-1 had a frozen disk", False),
        ("disk: {target: leader, slow: 3s", "node-1 had a slow disk", False),
        ("kill: {target: leader", "node-1 was stopped, and the servers were still", False),
        ("partition: {side: leader", "node-1 could not reach", False),
    ],
)
def test_outage_that_has_ended_has_its_reason(fault, reason, lost_quorum):
    steps = f"[{{after: leader, write: {{rate: 5, for: 50s}}}}, {{after: 3s, {fault}, for: 20s}}}}]"
    result = run(f"{CONSUL}steps: {steps}")
    (outage,) = result.write_outages
    assert reason in outage.reason
    assert outage.reason in summary(result).replace("The ", "the ").replace("Only", "only")
    assert outage.lost_quorum == lost_quorum


def test_lost_quorum_is_the_reason_even_if_it_returns_as_the_run_ends():
    steps = "steps: [{at: 20s, kill: {target: [leader, follower], for: 40s}}]\n"
    result = run(f"{CONSUL}{steps}duration: 61s")
    assert "for the last 41 s, because only 1 of 3 voters was available" in result.headline


@pytest.mark.parametrize("side", ["dc1", "'dc1-*'"])
def test_datacenters_meet_with_wan_timings(side):
    result = run(question("two-datacenters").replace("side: dc1", f"side: {side}"))
    assert 60 < min(flap.start_s - flap.fault_start_s for flap in result.flap_episodes) < 110
    assert "the timings of the WAN pool" in summary(result)


def test_fault_within_a_datacenter_keeps_lan_timings():
    result = run(
        "cluster: {product: consul, regions: {dc1: 3, dc2: 3}}\n"
        "steps: [{after: converged, pause: {target: dc1-1, for: 20s}}]"
    )
    assert result.flaps == 1
    assert "the timings of a LAN pool" in summary(result)


@pytest.mark.parametrize(("given", "profile"), [("", "wan"), ("profile: lan, ", "lan")])
def test_selected_pool_survives_saving(given, profile):
    scenario = load_text(question("two-datacenters").replace("raft:", f"{given}raft:"))
    assert scenario.cluster.profile == profile
    assert load_text(to_yaml(scenario)) == scenario


@pytest.mark.parametrize(("version", "is_old"), [("0.8.3", True), ("1.7.3", False)])
def test_old_version_is_flagged_and_has_its_raft_protocol(version, is_old):
    result = run(question("old-version").replace("0.8.3", version))
    assert ("the oldest version that is modelled" in summary(result)) == is_old
    assert result.passed != is_old


@pytest.mark.parametrize("product", ["mimir", "loki", "tempo"])
def test_result_says_that_a_paused_node_was_unhealthy_in_the_ring(product):
    text = summary(run(question("ring-during-pause").replace("mimir", product)))
    assert re.search(r"(entry|that) of node-1 (was unhealthy )?on 4 nodes", text)
    assert "Only the ingesters' ring was simulated" in text


@pytest.mark.parametrize("other", ["partition: {side: node-3", "loss: {rate: 1%"])
def test_client_is_timed_from_the_fault_that_silenced_it(other):
    result = run(question("clients-down-wrong-fault").replace("partition: {side: node-3", other))
    seconds = re.search(r"marked down ([\d.]+) s after the pause began", result.headline)[1]
    assert 12 < float(seconds) < 13


@pytest.mark.parametrize(
    ("on", "nodes"),
    [("sim", 20), ("model", 2000), pytest.param("sim", 2000, marks=pytest.mark.slow)],
)
def test_traffic_is_the_headline_without_faults(on, nodes):
    result = run(question("bandwidth").replace("2000", str(nodes)), on=on)
    found = re.match(r"Each node sent (\S+) packets and (\S+) bytes", result.headline)
    rates = [float(text.replace(",", "")) for text in found.groups()]
    assert rates == pytest.approx([2, result.bytes / nodes / 20], rel=0.05)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(
    ("target", "killed", "elections"),
    [("follower", 1, 0), ("zone of leader", 2, 1), ("zone of follower", 2, 0)],
)
def test_raft_roles_select_nodes(target, killed, elections, seed):
    cluster = "cluster: {zones: {a: 2, b: 2, c: 2}, servers: 3}\n"
    result = run(f"{cluster}steps: [{{after: leader, kill: {target}}}]", seed)
    assert (result.failed_members, result.leader_changes) == (killed, elections)


def test_node_named_follower_is_still_a_target():
    result = run("cluster: {nodes: [a, b, follower]}\nsteps: [{after: 5s, kill: follower}]")
    assert "marked follower failed" in summary(result)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("steps: [{kill: follower}]", "raft"),
        (CONSUL + "steps: [{kill: zone of leader}]", "requires `cluster.zones`"),
        ("cluster: {product: consul, overrides: {lifeguard: false}}", "no setting 'lifeguard'"),
    ],
)
def test_impossible_question_is_refused(text, problem):
    with pytest.raises(ConfigError, match=problem):
        load_text(text)


@pytest.mark.parametrize("on", ["sim", "model"])
def test_one_setting_turns_lifeguard_off(on):
    def flaps(overrides):
        cluster = f"cluster: {{profile: lan, start: converged, overrides: {{{overrides}}}}}\n"
        return run(cluster + "steps: [{partition: {side: node-1, for: 15s}}]", on=on).flap_episodes

    parts = "lha_probe: false, lha_suspicion: false, buddy: false"
    assert flaps("lifeguard: false") == flaps(parts) != flaps("lifeguard: true") == flaps("")


@pytest.mark.parametrize("command", ["run", "sweep --set network.loss=0%,1%"])
def test_many_runs_also_say_what_is_not_modelled(command, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    file = Path(__file__).with_name("ring-during-pause.yaml")
    main([*command.split(), str(file), "--seeds", "1..2", "--jobs", "1"])
    assert "Only the ingesters' ring" in capsys.readouterr().err
