"""Trials on the real simulator, and closed-form estimates checked against it."""

import random

import pytest
from msgspec.structs import replace

from swimnomad.base.latency import Latency
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.tune.causes import (
    FalsePositiveCause,
    burst_causes,
    double_stall_causes,
    stall_causes,
)
from swimnomad.tools.tune.distributions import fraction_above
from swimnomad.tools.tune.estimates import ClosedForms
from swimnomad.tools.tune.simulation import run_trial
from swimnomad.tools.tune.targets import MONTH, read_targets
from swimnomad.tools.tune.trials import Trials


def trials_for(members: int, network: str = "{latency: 1ms}"):
    options = {"product": "consul", "members": str(members), "network": network}
    targets = read_targets(None, options)
    return targets, Trials(targets, targets.current)


def quiet(trials: Trials, seconds: float):
    """Return a quiet trial, shortened to this duration."""
    trial = trials.quiet(1)
    return replace(trial, scenario=replace(trial.scenario, duration=seconds))


def test_early_stopping_does_not_change_the_trial_outcome() -> None:
    _, trials = trials_for(12)
    outcomes = []
    for seed, seconds in enumerate((2.0, 7.0)):
        trial = replace(trials.survival("stall", seconds, seed), stops_at_flap=False)
        full = run_scenario(trial.scenario, seed, NO_JOURNAL)
        outcomes.append(full.false_positives > 0)
        assert (run_trial(trial).failure_events > 0) == outcomes[-1]
    assert outcomes == [False, True]


def test_compression_does_not_change_the_trial_outcome() -> None:
    trial = trials_for(6)[1].survival("stall", 2.0, 1)
    plain = run_trial(trial)
    assert trial.scenario.cluster.overrides.pop("compression") is False
    assert run_trial(trial) == plain


def test_a_pause_causes_failure_events_only_if_it_outlasts_a_suspicion() -> None:
    _, trials = trials_for(5)
    assert run_trial(trials.survival("pause", 3.0, 1)).failure_events == 0
    assert run_trial(trials.survival("pause", 15.0, 1)).failure_events > 0


def test_burst_rate_is_derived_from_packet_rate() -> None:
    _, trials = trials_for(3, "{latency: 1ms, loss: 0.3%, burst: 100}")
    # Three pings and acks a second, and a few segments for push/pulls.
    assert 6 < run_trial(trials.quiet(2)).burst_rate / (0.003 / 100) < 7.5


def test_only_long_bursts_cause_false_positives() -> None:
    _, trials = trials_for(3, "{latency: 1ms, loss: 0.3%, burst: 100}")
    short, long = (
        run_trial(trials.disturbance(FalsePositiveCause("burst", 1.0, quantiles=within), 1))
        for within in ((0.0, 0.01), (0.99, 1.0))
    )
    assert (short.failure_events, short.is_suspected) == (0, False)
    assert short.reserve > 3  # from the injected suspicion
    assert long.failure_events > 0


def test_inter_site_stall_affects_only_those_sites() -> None:
    stalls = "{every: 1h, for: 5s, between: [a, b]}"
    targets, trials = trials_for(6, f"{{sites: {{a: 1, b: 1, c: 1}}, stalls: {stalls}}}")
    (cause,) = stall_causes(targets)
    trial = trials.disturbance(cause, 1)
    (step,) = trial.scenario.steps
    assert (step.args.target, step.args.peers) == (("node-1", "node-4"), ("node-2", "node-5"))
    assert run_trial(trial).failure_events == 0


def test_back_to_back_stalls_are_riskier() -> None:
    targets, trials = trials_for(5, "{stalls: {every: 10m, for: 5s}}")
    (single,), (double,) = stall_causes(targets), double_stall_causes(targets, 1.2)
    assert double.per_second == pytest.approx(single.per_second * 1.2 / 600, rel=0.01)
    one, two = (
        sum(run_trial(trials.disturbance(cause, seed)).failure_events > 0 for seed in range(5))
        for cause in (single, double)
    )
    assert two > one


def test_cause_ranges_sum_to_the_total_rate_with_a_negligible_tail() -> None:
    targets, _ = trials_for(5, "{stalls: {every: 10m, for: {lognormal: [5s, 0.4]}}}")
    for causes in (list(stall_causes(targets)), list(burst_causes(targets, 1 / 600))):
        assert sum(one.per_second for one in causes) == pytest.approx(1 / 600)
        assert [one.needs_trials(targets) for one in causes] == [True] * 5 + [False]
        assert causes[-1].per_second * MONTH < 0.05


@pytest.mark.parametrize("members", [3, 8])
def test_suspicion_rate_is_not_underestimated(members: int) -> None:
    targets, trials = trials_for(members, "{latency: 1ms, loss: 15%}")
    measured = run_trial(quiet(trials, 600 / members)).suspicion_rate
    assert 0 < measured < ClosedForms(targets).suspicion_rate(targets.current) < 10 * measured


def test_traffic_and_detection_estimates_match_the_simulator() -> None:
    targets, trials = trials_for(20)
    estimates = ClosedForms(targets)
    bandwidth = run_trial(quiet(trials, 30.0)).bandwidth
    assert estimates.traffic(targets.current) == pytest.approx(bandwidth, rel=0.2)
    slowest = max(max(run_trial(trials.crashes(seed)).detections) for seed in range(4))
    assert slowest == pytest.approx(estimates.detection(targets.current), rel=0.25)


@pytest.mark.parametrize(
    "latency",
    [
        Latency("uniform", 1.0, 3.0),
        Latency("normal", 2.0, 0.5),
        Latency("lognormal", 2.0, 0.4),
        Latency("pareto", 1.0, 2.0),
        Latency("trace", values=tuple(map(float, range(100, 0, -1))), shuffled=True),
        Latency("quantiles", values=(1.0, 2.0, 9.0), shares=(0.0, 0.5, 1.0)),
    ],
    ids=lambda latency: latency.kind,
)
def test_quantiles_match_simulator_samples(latency: Latency) -> None:
    rng, limit = random.Random(1), latency.quantile(0.9)
    above = sum(latency.sample(rng) > limit for _ in range(4000)) / 4000
    assert above == pytest.approx(0.1, abs=0.02)
    assert fraction_above(latency, limit) == pytest.approx(0.1, abs=0.011)
