"""`tune --scenario` on the real simulator."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.engines.local import SerialEngine
from swimnomad.tools.tune.advice import advice_of
from swimnomad.tools.tune.saving import demonstration
from swimnomad.tools.tune.search import Effort, SettingsSearch
from swimnomad.tools.tune.simulation import TrialResult, run_trial
from swimnomad.tools.tune.targets import read_targets
from swimnomad.tools.tune.trials import Trials
from tests.tools.tune.formula_engine import FormulaEngine

SMALL = Effort(candidates=40, crashes=5, first_trials=4, trials=4, survival_trials=1)
CONSUL = "nodes: 3, product: consul, start: converged"
SERVERS = f"{CONSUL}, raft: true, overrides: {{raft_multiplier: 1}}"
FAST = "raft_multiplier: 1, suspicion_mult: 2"


@pytest.fixture
def targets_of(tmp_path):
    def read(cluster, step, duration="10s", **options):
        path = tmp_path / "incident.yaml"
        path.write_text(f"cluster: {{{cluster}}}\nduration: {duration}\nsteps: [{{{step}}}]\n")
        return read_targets(None, options, scenario=path)

    return read


def advised(targets, effort=SMALL, engine=None):
    search = SettingsSearch(targets, engine or SerialEngine(), effort=effort)
    search.run()
    return advice_of(search)


def first_run(targets, **changes):
    return run_trial(Trials(targets, replace(targets.current, **changes)).scenario(1))


@pytest.mark.long
def test_consul_agent_pause_needs_only_a_small_change():
    targets = read_targets(None, {}, scenario=Path(__file__).parent / "inputs" / "crash.yaml")
    advice = advised(targets, replace(Effort.of(targets), crashes=20, trials=40, survival_trials=4))
    best, defaults = advice.options
    assert advice.changes.keys() == {"suspicion_mult", "retransmit_mult"}
    assert 9 <= best.timings.suspicion_mult <= 12
    assert defaults.figures.typical_detection == pytest.approx(5.7, abs=0.7)
    assert best.figures.typical_detection < 14.5
    assert best.figures.longest_pause >= 9.4
    assert run_scenario(demonstration("fix", targets, best.timings), options=NO_JOURNAL).passed


def test_suspicion_outlasting_the_run_does_not_hide_a_fault(targets_of):
    targets = targets_of(CONSUL, "at: 2s, block: {target: node-2, direction: in}")
    assert set(first_run(targets, suspicion_mult=50).flaps) == {"the traffic block on node-2"}


def test_untunable_fault_is_reported(targets_of):
    effort = replace(SMALL, candidates=1, crashes=1, first_trials=2, trials=2)
    advice = advised(targets_of(CONSUL, "at: 1s, pause: node-2", "3s"), effort)
    assert (advice.keep, advice.configuration, advice.recommended.unmet) == (True, "", ("flaps",))
    assert advice.conclusion[0].startswith("No settings among the 2 tried meet all targets")
    assert "No setting prevents the flaps: remove the pause on node-2." in advice.conclusion


@pytest.mark.parametrize(
    ("step", "elections"),
    [
        ("pause: {target: leader, for: 3s}", ("the pause on the leader",)),
        ("kill: leader", ()),
        ("kill: {target: leader, for: 1s}", ()),
        ("partition: {side: leader, for: 4s}", ()),
    ],
)
def test_only_avoidable_elections_count(targets_of, step, elections):
    assert first_run(targets_of(SERVERS, f"after: leader, {step}")).elections == elections


def test_a_slow_first_election_does_not_hide_a_fault(targets_of):
    targets = targets_of(SERVERS, "at: 4s, pause: {target: leader, for: 30s}", "35s")
    result = first_run(targets, raft_multiplier=10)
    assert result.elections
    assert not result.has_failed_step


@pytest.mark.slow
def test_leader_pause_raises_raft_multiplier_and_slows_failover(targets_of):
    advice = advised(targets_of(SERVERS, "after: leader, pause: {target: leader, for: 1s}", "4s"))
    best, current = advice.options
    assert list(advice.changes) == ["raft_multiplier"]
    assert 2 <= best.timings.raft_multiplier <= 4
    assert advice.configuration.startswith("performance {\n  raft_multiplier = ")
    assert best.figures.typical_failover > 1.5 * current.figures.typical_failover
    assert advice.conclusion[1].startswith("Replacing a dead leader typically takes")


def test_gossip_and_raft_are_tuned_together(targets_of):
    cluster = f"nodes: 5, servers: 3, product: consul, overrides: {{{FAST}}}"
    targets = targets_of(cluster, "after: leader, pause: {target: leader, for: 3s}")
    advice = advised(targets, engine=FormulaEngine())
    assert advice.changes.keys() == {"suspicion_mult", "raft_multiplier"}
    assert advice.changes["raft_multiplier"] == 6


def test_only_raft_multiplier_is_tuned_for_nomad(targets_of):
    targets = targets_of("nodes: 3, product: nomad, raft: true", "pause: {target: node-1, for: 2s}")
    advice = advised(targets, engine=FormulaEngine())
    assert advice.configuration == "server {\n  raft_multiplier = 4\n}\n"


def test_a_scaled_profile_keeps_its_timings(targets_of):
    targets = targets_of("nodes: 4, profile: lan, scale: 0.5", "pause: {target: node-1, for: 1s}")
    assert targets.current.probe_interval == 0.5
    assert targets.cluster(targets.current, 4).bound(4) == (
        replace(targets.scenario.cluster, scale=0.5).bound(4)
    )


def test_a_failing_step_is_not_mistaken_for_stability(targets_of):
    step = "after: {status: {of: node-1, as: failed}}, timeout: 1s, pause: node-2"
    advice = advised(targets_of(CONSUL, step, "2s"), replace(SMALL, candidates=0, crashes=1))
    assert advice.recommended.unmet == ("steps",)


@pytest.mark.long
def test_heartbeat_grace_is_raised_until_no_running_client_is_marked_down(targets_of):
    cluster = "nodes: 3, product: nomad, clients: 4"
    advice = advised(targets_of(cluster, "partition: {side: clients, for: 45s}", "2m"))
    assert advice.configuration == 'server {\n  heartbeat_grace = "1m0s"\n}\n'


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["slow: 2s", "frozen: true", "full: true"])
def test_raft_multiplier_is_not_offered_for_a_disk(tmp_path, fault):
    (tmp_path / "disk.yaml").write_text(f"""
        cluster: {{{SERVERS}}}
        steps:
          - {{after: leader, write: {{rate: 2, for: 40s}}}}
          - {{after: 2s, disk: {{target: leader, {fault}, for: 20s}}}}
    """)
    assert advised(read_targets(None, {}, scenario=tmp_path / "disk.yaml")).changes == {}


def targets_with_detection_limit(directory, limit):
    (directory / "crash.yaml").write_text(f"""
        cluster: {{{CONSUL}}}
        steps: [{{kill: node-2}}]
        expect: [{{detected: true, within: {limit}}}]
    """)
    return read_targets(None, {}, scenario=directory / "crash.yaml")


def test_check_that_fails_with_the_current_settings_is_a_target(tmp_path):
    advice = advised(targets_with_detection_limit(tmp_path, "4s"))
    best, current = advice.options
    assert (advice.outcome, best.unmet, current.unmet) == ("passed", (), ("checks",))
    assert best.figures.typical_detection < 4 < current.figures.typical_detection


def test_check_that_fails_with_all_settings_fails_the_answer(tmp_path):
    advice = advised(targets_with_detection_limit(tmp_path, "10ms"), replace(SMALL, candidates=2))
    assert (advice.outcome, advice.recommended.unmet) == ("failed", ("checks",))
    assert advice.conclusion[0].startswith("No settings")
    assert "`detected` in the scenario fails in 4 of 4 runs." in " ".join(advice.conclusion)


def test_step_that_fails_in_one_run_makes_the_answer_unknown(targets_of):
    search = SettingsSearch(targets_of(CONSUL, "stall: {for: 100ms}"), SerialEngine(), effort=SMALL)
    search.run()
    search.current.runs.append(TrialResult(failed_checks=("step 1 (stall)",)))
    advice = advice_of(search)
    assert (advice.outcome, advice.recommended.unknown) == ("unknown", ("steps",))
    assert advice.conclusion[-1].endswith("`step 1 (stall)` in the scenario fails in 1 of 5 runs.")


def test_saved_scenario_fails_the_settings_that_flap_after_its_original_duration(targets_of):
    targets = targets_of(CONSUL, "at: 2s, stall: {for: 5s}", duration="5s")
    weaker = demonstration("fix", targets, replace(targets.current, suspicion_mult=5))
    assert weaker.duration == 0

    def passes(scenario):
        return [run_scenario(scenario, seed, NO_JOURNAL).passed for seed in range(1, 9)]

    assert passes(weaker) == passes(replace(weaker, duration=60.0))
    assert not all(passes(weaker))


@pytest.mark.parametrize("step", ["stall: {for: 1s}", "stall: {for: 40s, every: 1m}", "loss: 5%"])
def test_saved_scenario_extends_a_duration_that_it_needs(targets_of, step):
    targets = targets_of(CONSUL, step, duration="30s")
    saved = demonstration("fix", targets, targets.current)
    assert saved.duration >= 30 + saved.cluster.bound(3).detection


def test_unknown_check_of_the_scenario_makes_the_answer_unknown(targets_of):
    search = SettingsSearch(targets_of(CONSUL, "stall: {for: 100ms}"), SerialEngine(), effort=SMALL)
    search.run()
    assert advice_of(search).outcome == "passed"
    search.current.runs.append(TrialResult(unknown_checks={"queues": "use a later version"}))
    advice = advice_of(search)
    assert (advice.outcome, advice.recommended.unknown) == ("unknown", ("checks",))
    assert advice.conclusion[0] == "The check `queues` is unknown: use a later version."


def test_search_that_is_stopped_before_the_scenario_has_run_proves_nothing(targets_of):
    targets = targets_of(CONSUL, "stall: {for: 100ms}")
    search = SettingsSearch(
        targets, SerialEngine(), effort=SMALL, used=lambda: 2.0 * search.current.is_usable
    )
    search.run()
    advice = advice_of(search)
    assert (advice.state, advice.outcome) == ("time is over", "unknown")
    assert advice.recommended.unknown == ("flaps",)
    assert "Whether the targets are met is unknown, because runs are missing." in advice.conclusion


def test_large_scenario_may_have_links_between_its_zones(tmp_path):
    path = tmp_path / "zones.yaml"
    path.write_text(
        "cluster: {product: consul, zones: {az-a: 4000, az-b: 3999, az-c: 1}, start: converged}\n"
        "network: {links: [{between: [az-a, az-b], latency: 1ms}]}\n"
        "steps: [{replace: {target: random 100, how: leave}}]\n"
    )
    targets = read_targets(None, {}, scenario=path)
    trials = Trials(targets, targets.current)
    assert trials.scenario(1).on == "model"
    # A trial that needs `sim` has fewer members, but the links still need their zones.
    smaller = trials.quiet(1, is_for_bursts=True).scenario
    assert list(smaller.cluster.zones) == ["az-a", "az-b", "az-c"]
    assert sum(smaller.cluster.sizes.values()) == trials.storm_members
