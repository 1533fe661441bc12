"""`skip-idle`: what is skipped, what is not, and that skipping does not change the outcome."""

import pytest
from msgspec.structs import replace

import swimnomad
from swimnomad import checks
from swimnomad.journal.replay import replay
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.skipping import skipping_hint
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.sim import idle

CONSUL = "cluster: {nodes: 5, product: consul, start: converged}\n"
HOUR = 3600.0


def run(text, *, skip_idle=True, on="sim", has_journal=False, **options):
    scenario = replace(load_text(text, on), skip_idle=skip_idle)
    return run_scenario(scenario, options=RunOptions(on=on, has_journal=has_journal, **options))


def test_skip_idle_key_round_trips():
    scenario = load_text(CONSUL + "skip-idle: true\nduration: 1h")
    assert scenario.skip_idle
    assert load_text(to_yaml(scenario)) == scenario


def test_result_has_no_skipped_time_by_default():
    assert run(CONSUL + "duration: 20s", skip_idle=False).skipped is None


def test_idle_week_is_skipped_in_one_jump():
    result = run(CONSUL + "duration: 7d\nexpect: [{converged: , always: true}, invariants]")
    assert result.passed
    assert result.cluster_seconds == 168 * HOUR
    assert (result.skipped.jumps, result.skipped.reason) == (1, None)
    assert result.skipped.seconds > 168 * HOUR - 60
    assert "traffic in the skipped time is computed" in " ".join(result.notes)


@pytest.mark.parametrize(("step", "hours"), [("kill", 72), ("leave", 24)])
def test_departed_member_is_reaped_on_time(step, hours):
    steps = f"steps: [{{at: 1h, {step}: node-5}}]\n"
    result = run(CONSUL + steps + "expect: [{status: {of: node-5, as: none}, within: 5d}]")
    assert hours * HOUR < result.checks[0].after_s < hours * HOUR + 30
    assert result.cluster_seconds < (hours + 1) * HOUR + 31
    assert result.cluster_seconds - result.skipped.seconds < 150


def test_step_waits_for_a_condition_across_jumps():
    result = run(
        CONSUL
        + """steps:
          - {kill: node-5}
          - {after: {status: {of: node-5, as: none}}, timeout: 4d, event: reaped}
        """
    )
    assert result.passed
    assert 72 * HOUR < result.cluster_seconds < 72 * HOUR + 120


def test_skipping_preserves_end_time_of_check_with_reaction_time():
    text = CONSUL + "steps: [{at: 30s, pause: {target: node-1, for: 100ms}}]\n"
    text += "expect: [{converged: , within: 1d}]"
    assert run(text).cluster_seconds == pytest.approx(
        run(text, skip_idle=False).cluster_seconds, abs=0.2
    )


def test_timed_checks_are_evaluated_during_idle_skipping():
    expect = "expect: [{agree: , at: 2h}, {status: {of: node-1, as: failed}, within: 3h}]"
    result = run(CONSUL + expect)
    assert [check.passed for check in result.checks] == [True, False]
    assert result.cluster_seconds == 3 * HOUR


@pytest.mark.parametrize(
    ("network", "reason"),
    [
        ("{mtu: 1280}", idle.LIMITED),
        ("{latency: {uniform: [1ms, 260ms]}}", idle.SLOW),
        ("{latency: {pareto: [1ms, 2]}}", idle.SLOW),
        ("{corrupt: 0.01%}", idle.FAULT),
    ],
)
def test_unreliable_network_disables_idle_skipping(network, reason):
    text = f"{CONSUL}network: {network}\nduration: 30s"
    result = run(text)
    assert (result.skipped.seconds, result.skipped.reason) == (0, reason)
    assert f"No idle time was skipped, because {reason}." in result.notes


@pytest.mark.parametrize("cluster", ["product: consul", "product: consul, servers: 3"])
def test_week_with_slight_loss_is_skipped(cluster):
    result = run(f"cluster: {{{cluster}}}\nnetwork: {{loss: 0.1%}}\nduration: 7d")
    assert result.skipped.seconds > 167 * HOUR
    assert 0 < result.skipped.expected_missed < idle.MISSED_MAX
    assert f"at most {result.skipped.expected_missed:.2g}." in " ".join(result.notes)


@pytest.mark.parametrize(
    "text",
    [
        CONSUL + "network: {loss: 10%}",
        CONSUL + "network: {loss: 0.1%, burst: 10}",
        CONSUL + "network: {links: [{between: [node-1, node-2], loss: 10%}]}",
        "cluster: {nodes: 3, raft: true, product: nomad}\nnetwork: {loss: 3%}",
    ],
)
def test_loss_that_matters_disables_idle_skipping(text):
    result = run(text + "\nduration: 2m")
    assert (result.skipped.seconds, result.skipped.reason) == (0, idle.LOSSY)
    assert result.skipped.expected_in_run >= idle.MISSED_MAX
    assert "expected in this run; the limit is 0.01" in " ".join(result.notes)


def test_run_of_unknown_length_stops_skipping_at_the_limit():
    never = "expect: [{status: {of: node-1, as: left}, within: 2m}]"
    skipped = run(f"{CONSUL}network: {{loss: 5%}}\n{never}").skipped
    assert 0.008 < skipped.expected_missed < idle.MISSED_MAX < skipped.expected_in_run


@pytest.mark.slow
def test_expected_suspicions_match_those_that_occur():
    text = CONSUL + "network: {loss: 15%}\nduration: 30m"
    result = run(text)
    # Each suspicion is refuted once.
    assert 0.5 < result.warnings["refutation"] / result.skipped.expected_in_run < 1.2


def test_run_is_unchanged_if_nothing_is_skipped():
    text = CONSUL + "network: {loss: 10%}\nduration: 30s"
    first, second = (run(text, skip_idle=skip, has_journal=True) for skip in (True, False))
    assert first.journal_sha256 == second.journal_sha256


@pytest.mark.parametrize(
    "fault",
    [
        "pause: node-1",
        "starve: {target: node-1, delay: 1ms}",
        "skew: {target: node-1, rate: 1.01}",
        "skew: {target: node-1, jump: -1h}",
        "latency: 1ms",
        "partition: {side: node-1}",
    ],
)
def test_fault_interrupts_and_suspends_idle_skipping(fault):
    result = run(f"{CONSUL}duration: 3660s\nsteps: [{{at: 1h, {fault}}}]")
    assert result.skipped.jumps == 1
    assert HOUR - 60 < result.skipped.seconds < HOUR


def test_possible_dskit_writer_exhaustion_disables_idle_skipping():
    result = run("cluster: {nodes: 3, product: loki}\nnetwork: {latency: 100ms}\nduration: 5m")
    assert result.skipped.reason == idle.SLOW


SERVERS = "cluster: {nodes: 5, servers: 3, product: consul}\n"
NOMAD = "cluster: {nodes: 3, clients: 4, product: nomad}\n"


def test_raft_without_a_quorum_is_not_skipped():
    result = run(SERVERS + "steps: [{at: 30s, kill: [node-1, node-2]}]\nduration: 3m")
    assert (result.skipped.seconds, result.skipped.reason) == (0, idle.RAFT)


@pytest.mark.parametrize("cluster", [SERVERS, NOMAD, "cluster: {nodes: 3, raft: true}\n"])
@pytest.mark.parametrize("step", ["kill", "leave"])
@pytest.mark.slow
def test_raft_resumes_after_a_jump_and_replays(cluster, step, tmp_path):
    steps = f"steps: [{{at: 1h, write: {{for: 2s}}}}, {{at: 2h, {step}: leader}}]\nduration: 3h\n"
    expect = "expect: [leader, linearizable, invariants, {leader-changes: 1}]"
    result = run(cluster + steps + expect, has_journal=True, journal_path=tmp_path / "journal")
    assert result.passed
    assert (result.leader_changes, result.clients_down or 0) == (1, 0)
    assert result.write_outage_s < 1
    assert result.skipped.seconds > 2.8 * HOUR
    with (tmp_path / "journal").open() as lines:
        assert replay(lines, "node-1").difference is None


@pytest.mark.parametrize("step", ["kill: {target", "pause: {target", "partition: {side"])
def test_nomad_client_is_marked_down_on_time_after_a_jump(step):
    result = run(NOMAD + f"steps: [{{at: 1h, {step}: client-1, for: 40s}}}}]\nduration: 2h")
    (period,) = result.client_down_periods
    assert HOUR + 10 < period.start_s < HOUR + 32 < period.end_s
    assert result.skipped.seconds > 1.9 * HOUR


@pytest.mark.slow
def test_failover_ttl_of_a_dead_client_is_not_skipped():
    result = run(NOMAD + "steps: [{at: 1h, kill: [leader, client-1]}]\nduration: 2d")
    assert result.client_down_periods[0].start_s == pytest.approx(HOUR + 303, abs=4)
    assert result.skipped.seconds > 47 * HOUR


def test_time_between_frequent_faults_is_skipped():
    pause = "steps: [{pause: {target: random, for: 8s, every: 1m}}]\nduration: 5m"
    assert run(CONSUL + pause).skipped.seconds > 200


def test_unsupported_backend_reports_that_it_cannot_skip():
    result = run("cluster: {nodes: 5, start: converged}\nduration: 1s", on="model")
    assert (
        result.summary[-1] == "No idle time was skipped, because only the sim backend can do that."
    )


def test_reaping_accounts_for_clock_jumps():
    steps = "steps: [{kill: node-5}, {at: 1h, skew: {target: node-1, jump: 10h}}]\n"
    gone = "expect: [{status: {of: node-5, as: none, seen-by: node-1}, within: 4d}]"
    assert run(CONSUL + steps + gone).checks[0].after_s == pytest.approx(61 * HOUR, abs=30)


def test_background_step_and_recurring_fault_interrupt_idle_skipping():
    result = run(
        CONSUL
        + """steps:
          - {background: true, repeat: {times: 2, every: 3h, steps: [
              {after: 1h, kill: node-1}, {after: 1m, restart: node-1}]}}
          - {at: 30m, kill: {target: node-2, for: 1m, every: 2h, times: 2}}
duration: 5h
expect: [converged, invariants]"""
    )
    assert result.passed
    assert result.detection.count == 4 * 4
    assert result.detection.max_s < 15


def test_network_stall_interrupts_idle_skipping():
    text = CONSUL + "network: {stalls: {every: 1h, for: 30s, of: one}}\nduration: 5h"
    result = run(text)
    assert result.flaps >= result.skipped.jumps - 1 > 0


def test_external_packets_interrupt_idle_skipping():
    flood = "steps: [{at: 1h, flood: {target: node-1, rate: 10, for: 5s}}]\nduration: 2h"
    assert run(CONSUL + flood).warnings["dropped-message"] >= 45


def test_healed_partition_reconnects_before_idle_skipping():
    steps = "steps: [{partition: {side: [node-1, node-2], for: 90s}}]\n"
    result = run(CONSUL + steps + "duration: 1d\nexpect: [converged]")
    assert result.passed
    assert result.skipped.seconds > 23 * HOUR


def test_node_restarted_without_join_reconnects_before_idle_skipping():
    steps = "steps: [{kill: node-1}, {at: 1h, restart: {target: node-1, data: empty, join: false}}]"
    assert run(CONSUL + steps + "\nduration: 1d\nexpect: [converged]").passed


def test_event_missed_by_gossip_is_delivered_before_idle_skipping():
    result = run(
        CONSUL
        + """steps:
          - {at: 1h, block: {target: node-5, transport: udp, for: 3s}}
          - {event: {name: deploy, target: node-1}}
expect: [{event-delivered: deploy, within: 1d}]"""
    )
    assert result.passed
    assert result.checks[0].after_s > 3


def test_idle_skipping_works_with_disjoint_clusters():
    cluster = "cluster: {nodes: 4, labels: {blue: [node-1, node-2]}}\n"
    assert run(cluster + "duration: 1d").skipped.seconds > 23.9 * HOUR


@pytest.mark.parametrize("how", ["kill", "leave"])
def test_replacement_nodes_need_not_list_replaced_members(how):
    step = f"{{replace: {{target: random, how: {how}}}}}"
    steps = f"steps: [{{repeat: {{times: 2, every: 2h, steps: [{step}]}}}}]\n"
    result = run(CONSUL + steps + "duration: 4d\nexpect: [converged, agree]")
    assert result.passed
    assert result.failed_members == 0
    assert result.cluster_seconds - result.skipped.seconds < 300


@pytest.mark.parametrize(
    "overrides", ["{encrypt: MDEyMzQ1Njc4OWFiY2RlZg==}", "{advertise_addr: 172.17.0.2}"]
)
def test_idle_skipping_does_not_mask_a_misconfigured_node(overrides):
    restart = f"{{restart: {{target: node-5, overrides: {overrides}}}}}"
    result = run(f"{CONSUL}steps: [{{at: 1h, kill: node-5}}, {restart}]\nduration: 3720s")
    assert result.warnings
    assert result.skipped.seconds < HOUR


@pytest.mark.parametrize(("product", "nodes"), [("consul", 3), ("consul", 4), ("loki", 6)])
def test_computed_traffic_matches_simulated_traffic(product, nodes):
    text = f"cluster: {{nodes: {nodes}, product: {product}}}\nduration: 20m\n"
    text += "steps: [{at: 10s, kill: node-3}]"
    fast, full = run(text), run(text, skip_idle=False)
    assert fast.skipped.seconds > 400
    assert fast.messages == pytest.approx(full.messages, rel=0.02)
    assert fast.bytes == pytest.approx(full.bytes, rel=0.02)


def test_journal_with_jumps_replays(tmp_path):
    path = tmp_path / "run.journal"
    steps = "steps: [{at: 1h, kill: node-5}, {at: 2h, restart: node-5}]\nduration: 3h"
    result = run(CONSUL + steps, has_journal=True, journal_path=path)
    assert '"TimerSkipped"' in path.read_text()
    assert result.journal_sha256 == run(CONSUL + steps, has_journal=True).journal_sha256
    with path.open() as lines:
        assert replay(lines, "node-1").difference is None


def test_splitting_waits_does_not_change_the_simulation(tmp_path):
    def simulate(parts):
        sim = swimnomad.Simulation(5, product="consul", skip_idle=True)
        for step in (sim.kill, sim.restart):
            for _ in range(parts):
                sim.run(2 * HOUR / parts)
                sim.result()
            step("node-5")
        sim.run("1d")
        return sim

    whole, divided = simulate(1), simulate(3)
    events, result = divided.events(), divided.result()
    assert events == whole.events()
    assert (result.bytes, result.skipped) == (whole.result().bytes, whole.result().skipped)
    divided.expect(checks.converged())  # This reruns the simulation.
    assert divided.events()[:-1] == events
    divided.save(tmp_path / "saved.yaml")
    saved = run_file(tmp_path / "saved.yaml")
    assert (saved.detection, saved.skipped) == (result.detection, result.skipped)


@pytest.mark.parametrize(
    ("text", "is_suggested"),
    [
        ("duration: 1d", True),
        ("steps: [{repeat: {times: 24, every: 1h, steps: [{event: tick}]}}]", True),
        ("duration: 10m", False),
        ("duration: 1d\nsteps: [{pause: {target: random, for: 5s, every: 1m}}]", True),
        ("duration: 1d\nsteps: [{pause: {target: random, for: 5s, every: 10s}}]", False),
        ("duration: 1d\nsteps: [{partition: {side: node-1}}]", False),
        ("duration: 1d\nsteps: [{partition: {side: node-1}}, {after: 1h, heal: }]", True),
        ("duration: 1d\nnetwork: {latency: 300ms}", False),
        ("duration: 1d\nskip-idle: true", False),
        ("duration: 1d\nnetwork: {loss: 1%}", False),
    ],
)
def test_skipping_is_suggested_only_for_long_eligible_runs(text, is_suggested):
    assert ("--skip-idle" in skipping_hint(load_text(CONSUL + text))) == is_suggested
