"""Full searches on the real simulator, for inputs that used to fail or give wrong results."""

from collections.abc import Iterator
from itertools import islice
from pathlib import Path

import msgspec
import pytest

from reproduce.calibration import calibrate, random_targets
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.engines.local import SerialEngine
from swimnomad.tools.tune.advice import Advice, advice_of
from swimnomad.tools.tune.search import Effort, SettingsSearch
from swimnomad.tools.tune.simulation import run_trial
from swimnomad.tools.tune.targets import MONTH, PERIODS, read_targets
from swimnomad.tools.tune.trials import Trials

INPUTS = Path(__file__).parent / "inputs"
CONFIGURATIONS = Path(__file__).parents[2] / "products" / "inputs"
MONTHLY = {"detect-within": "15s", "false-positives": "1/month"}
SMALL = Effort(candidates=40, crashes=10, first_trials=6, trials=24, survival_trials=4)


def advised(file: Path | None, options: dict[str, str], effort: Effort = SMALL) -> Advice:
    search = SettingsSearch(read_targets(file, options), SerialEngine(), effort=effort)
    search.run()
    return advice_of(search)


@pytest.mark.slow
def test_loss_burst_bound_covers_the_simulated_count() -> None:
    options = {"members": "3", "network": str(INPUTS / "bursty.yaml"), **MONTHLY}
    advice = advised(None, options, msgspec.structs.replace(SMALL, candidates=0))
    figures = advice.recommended.figures
    assert advice.recommended.unmet == ("false-positives",)
    # Simulating 24 hours with the LAN defaults gives 42 failure events, from about 17 bursts.
    assert figures.failure_events_max * PERIODS["day"] >= 42
    assert 5 < figures.false_positives_max * PERIODS["day"] < 20


def test_a_crash_trial_outlasts_the_detection_target() -> None:
    targets = read_targets(INPUTS / "every-2m.yaml", {})
    trials = Trials(targets, targets.current)
    assert all(one.within > targets.detect_within for one in trials.crashes(1).scenario.expect)
    # A stalled member can miss the gossip, so its detection time can exceed any suspicion timeout.
    assert 33 < run_trial(trials.crashes(70)).detections[0] < 50


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "current"), [("every-2m", None), ("every-2m", "hand12.hcl"), ("every-10m", "hand.hcl")]
)
def test_single_member_stalls_lead_to_more_tolerant_settings(name, current) -> None:
    options = {"current": str(INPUTS / current)} if current else {}
    effort = Effort(candidates=12, crashes=10, first_trials=8, trials=160, survival_trials=1)
    advice = advised(INPUTS / f"{name}.yaml", options, effort)
    best, before = advice.options
    assert (best.unmet, before.unmet) == ((), ("false-positives",))
    # A suspicion starts after a probe has failed, so one of 10 s outlasts a stall of 10 s.
    assert best.timings.suspicion_least(7) >= 10


def test_one_clean_hour_cannot_confirm_a_monthly_rate() -> None:
    network = Path(__file__).parents[1] / "measure" / "inputs" / "older-hour.yaml"
    advice = advised(None, {"members": "5", "network": str(network), **MONTHLY})
    best, notes = advice.recommended, " ".join(advice.notes)
    assert best.unmet == ("false-positives",)
    assert best.figures.false_positives_max * MONTH == pytest.approx(2190, rel=0.01)
    assert "cannot support a monthly figure: it allows about 2,190 stalls a month" in notes
    assert 3 <= best.figures.longest_stall <= 5
    assert f"longest stall that the settings survive ({best.figures.longest_stall:g} s)" in notes


@pytest.mark.parametrize(
    ("name", "product", "detection"),
    [("consul.hcl", "consul", (14, 25)), ("tempo.yaml", "tempo", (28, 50))],
)
def test_configuration_without_targets_is_evaluated(name, product, detection) -> None:
    effort = msgspec.structs.replace(SMALL, crashes=4, survival_trials=1)
    advice = advised(CONFIGURATIONS / name, {"members": "5"}, effort)
    assert (advice.targets.product, advice.keep, advice.configuration) == (product, True, "")
    # The median, because with these settings one in eight of Tempo's crashes takes over 50 s.
    assert detection[0] < advice.recommended.figures.typical_detection < detection[1]


@pytest.mark.long
def test_alertmanager_trade_off_does_not_use_suspicion_multiplier() -> None:
    part = load_scenario(INPUTS / "alertmanager-part.yaml", "sim")
    options = {"members": "12", "latency": "1ms", "loss": "0.1%", "stalls": "5s/10m"}
    options |= {"detect-within": "30s", "false-positives": "1/month", "product": "alertmanager"}
    advice = advised(
        None, options, msgspec.structs.replace(SMALL, candidates=4, trials=40, survival_trials=1)
    )
    # There are too few trials to confirm the target of one false positive a month while also
    # meeting the detection target.
    assert advice.configuration == ""
    (option,) = (one for one in advice.options[1:] if one.unmet == ("false-positives",))
    assert "suspicion_mult" not in option.timings.changes_from(advice.targets.current)

    def failing_seeds(scenario) -> Iterator[int]:
        return (n for n in range(1, 81) if not run_scenario(scenario, n, NO_JOURNAL).passed)

    cluster = advice.targets.cluster(option.timings, 12)
    assert len(list(islice(failing_seeds(part), 3))) == 3
    assert not list(failing_seeds(msgspec.structs.replace(part, cluster=cluster, duration=100.0)))


@pytest.mark.long
def test_bounds_hold_on_a_calibration_network() -> None:
    found = list(calibrate(SerialEngine(), random_targets(8, seed=1), probes=15_000))
    assert found[0].count > 20
    assert all(one.passes for one in found)


@pytest.mark.long
def test_detection_delayed_by_sparse_gossip_is_tuned_despite_fixed_probes() -> None:
    options = {"members": "5", "detect-within": "60s"}
    effort = msgspec.structs.replace(SMALL, crashes=300)
    best, current = advised(CONFIGURATIONS / "tempo.yaml", options, effort).options
    assert (best.unmet, current.unmet) == ((), ("detect-within",))
