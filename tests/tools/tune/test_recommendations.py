"""Properties of the recommendation for random faults and targets, on the formula engine."""

import random

import pytest

from reproduce.tune_grid import CASES, TOLERANCE, compare
from swimnomad.tools.engines.local import SerialEngine
from swimnomad.tools.tune.advice import advice_of
from swimnomad.tools.tune.search import Effort, SettingsSearch
from swimnomad.tools.tune.targets import read_targets
from tests.tools.tune.formula_engine import FormulaEngine

EFFORT = Effort(candidates=40, crashes=10, first_trials=8, trials=24, survival_trials=1)


def random_targets(seed, directory):
    rng = random.Random(seed)
    product = rng.choice(("consul", "consul", "alertmanager", "memberlist", "loki", "serf"))
    members, seconds = rng.randint(3, 30), rng.randint(1, 30)
    options = {"detect-within": f"{rng.randint(5, 60)}s", "bandwidth": f"{rng.randint(150, 900)}B"}
    options = {key: value for key, value in options.items() if rng.random() < 0.6}
    if rng.random() < 0.5:
        path = directory / "fault.yaml"
        step = f"{rng.choice(('pause', 'stall'))}: {{target: node-1, for: {seconds}s}}"
        path.write_text(f"cluster: {{nodes: {members}, product: {product}}}\nsteps: [{{{step}}}]\n")
        return read_targets(None, options, scenario=path)
    stalls = f"{{for: {seconds}s, every: {rng.randint(2, 60)}m, of: {rng.choice(('one', 'all'))}}}"
    options |= {"product": product, "members": str(members), "stalls": stalls}
    return read_targets(None, options | {"false-positives": f"1/{rng.choice(('hour', 'day'))}"})


def targeted_figures(option, targets):
    figures = option.figures
    pairs = [
        (figures.detection, targets.detect_within),
        (figures.bandwidth, targets.bandwidth),
        (figures.false_positives_max, targets.false_positives),
        (figures.flaps, targets.scenario),
    ]
    return [figure for figure, target in pairs if target]


@pytest.mark.slow
def test_current_settings_do_not_dominate_any_suggestion(tmp_path):
    outcomes = set()
    for seed in range(16):
        targets = random_targets(seed, tmp_path)
        search = SettingsSearch(targets, FormulaEngine(), seed=seed, effort=EFFORT)
        search.run()
        advice = advice_of(search)
        current = next(one for one in advice.options if one.timings == targets.current)
        others = [one for one in advice.options if one is not current]
        for option in others if targets.tunable else others[: not advice.keep]:
            pairs = zip(*(targeted_figures(one, targets) for one in (option, current)), strict=True)
            assert any(new < old for new, old in pairs), seed
        was_missed, is_missed = (one.unmet != one.unknown for one in (current, advice.recommended))
        assert bool(advice.configuration) == (was_missed and not is_missed)
        outcomes.add((advice.keep, is_missed))
    assert outcomes == {(True, False), (False, False), (True, True)}


@pytest.mark.parametrize("case", [CASES[number] for number in (3, 4, 6)])
def test_detection_is_close_to_the_grid_optimum(case):
    assert compare(case, FormulaEngine(), EFFORT).ratio <= TOLERANCE


@pytest.mark.slow
def test_detection_is_close_to_the_simulated_grid_optimum():
    assert compare(CASES[0], SerialEngine(), EFFORT).ratio <= TOLERANCE
