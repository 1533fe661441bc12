"""The settings search and its advice, on an engine that uses formulas in place of simulations."""

from functools import cache

import pytest

from swimnomad.errors import OperationError
from swimnomad.products.catalog import PRODUCTS
from swimnomad.scenario.files.loader import check_scenario
from swimnomad.tools.sweep.store import RunStore
from swimnomad.tools.tune.advice import Advice, advice_of
from swimnomad.tools.tune.saving import demonstration
from swimnomad.tools.tune.search import Effort, SettingsSearch
from swimnomad.tools.tune.showing import table
from swimnomad.tools.tune.targets import MONTH, Targets, read_targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.tuning import find_settings
from tests.tools.tune.formula_engine import FormulaEngine

STALLS = {"members": "50", "latency": "2ms", "stalls": "7s/10m", "false-positives": "1/month"}


def targets_with(**options: str) -> Targets:
    return read_targets(None, {**STALLS, **{k.replace("_", "-"): v for k, v in options.items()}})


@cache
def advised(**options: str) -> Advice:
    return find_settings(targets_with(**options), FormulaEngine())


def advised_quickly(engine: FormulaEngine, **options: str) -> Advice:
    effort = Effort(candidates=20, crashes=10, first_trials=4, trials=8, survival_trials=2)
    search = SettingsSearch(targets_with(**options), engine, effort=effort)
    search.run()
    return advice_of(search)


def column(advice: Advice, name: str) -> dict[str, str]:
    headings, *rows = table(advice)
    return {row[0]: row[headings.index(name)] for row in rows}


def test_search_finds_stall_tolerant_settings() -> None:
    advice = advised(detect_within="20s", bandwidth="1kB")
    best, usual = advice.options
    assert (best.unmet, best.is_rough, advice.state) == ((), False, "complete")
    assert best.figures.detection < 20
    assert 7 < best.figures.longest_stall <= best.figures.longest_pause < 20
    assert (usual.name, usual.unmet) == ("profile lan", ("false-positives",))
    assert usual.figures.longest_stall < 7
    assert advice.notes[0] == "The recommended settings meet all targets."
    assert [cell for cell in column(advice, "target").values() if cell] == [
        "20 s",
        "1",
        "1,000 B/s",
    ]
    assert advice.notes[1].startswith(
        f"Detecting a crash typically takes {best.figures.typical_detection:.1f} s"
        f" instead of {usual.figures.typical_detection:.1f} s"
    )
    margin = f"They survive stalls of up to {best.figures.longest_stall:g} s; your longest was 7 s."
    assert margin in advice.conclusion
    assert [one.figures.crashes for one in advice.options] == [50, 50]
    assert "Detection is the median and the slowest of 50 simulated crashes." in advice.notes


def test_borderline_detection_time_triggers_more_crash_trials() -> None:
    advice = advised(stalls="1s/10m", detect_within="10s")
    assert (advice.keep, advice.recommended.figures.crashes) == (True, 100)


def test_result_is_independent_of_worker_count_and_cache(tmp_path) -> None:
    options, unused = {"detect_within": "20s", "bandwidth": "1kB"}, FormulaEngine()
    with RunStore(tmp_path) as store:
        for engine in (FormulaEngine(workers=5), unused):
            assert find_settings(targets_with(**options), engine, store) == advised(**options)
    assert unused.trials == []


def test_conflicting_targets_give_a_trade_off_and_no_configuration() -> None:
    advice = advised(detect_within="9s", bandwidth="1kB")
    assert (advice.keep, advice.changes, advice.configuration) == (True, {}, "")
    assert advice.notes[0].startswith("No settings among the")
    assert advice.state == "complete"
    assert "--time" not in " ".join(advice.notes)
    assert ("detect-within",) in [one.unmet for one in advice.options[1:]]
    assert "With option 1, detection is too slow." in advice.conclusion


def test_slow_detection_is_fixed_with_the_smallest_sufficient_change(tmp_path) -> None:
    path = tmp_path / "consul.hcl"
    path.write_text("gossip_lan { suspicion_mult = 20 }")
    targets = read_targets(path, {"members": "7", "detect-within": "18s"})
    assert find_settings(targets, FormulaEngine()).changes == {"suspicion_mult": 12}


def test_excess_traffic_lowers_the_probe_rate() -> None:
    targets = read_targets(None, {"members": "7", "bandwidth": "200B"})
    advice = find_settings(targets, FormulaEngine())
    assert (advice.changes, advice.recommended.unmet) == ({"probe_interval": 1.5}, ())


TIMINGS = frozenset(Timings.__struct_fields__)
ONE_PER_SEARCH_SPACE = {
    (TIMINGS.intersection(one.settings), len(one.profiles), one.compat): one for one in PRODUCTS
}.values()


@pytest.mark.parametrize("product", ONE_PER_SEARCH_SPACE, ids=lambda product: product.name)
def test_only_supported_settings_are_simulated_and_printed(product) -> None:
    engine = FormulaEngine()
    advice = advised_quickly(
        engine, product=product.name, members="12", stalls="25s/1h", bandwidth="1kB"
    )
    changed = {name for trial in engine.trials for name in trial.scenario.cluster.overrides}
    assert changed <= {*product.settings, "compression"}
    assert {trial.scenario.cluster.compat for trial in engine.trials} == {product.compat}
    assert set(advice.changes) <= set(product.settings)
    assert advice.recommended.figures.longest_pause > 0
    check_scenario(demonstration("saved", advice.targets, advice.recommended.timings), "sim")


def test_a_fixed_detection_time_is_reported_without_a_search() -> None:
    options = {"product": "loki", "stalls": "1s/1h", "detect_within": "10s"}
    engine = FormulaEngine()
    advice = advised_quickly(engine, **options)
    assert (advice.keep, advice.recommended.unmet) == (True, ("detect-within",))
    assert all(set(one.scenario.cluster.overrides) <= {"compression"} for one in engine.trials)
    assert "has fixed probe and suspicion timings" in " ".join(advice.notes)


def test_every_product_profile_is_shown() -> None:
    advice = advised(product="serf")
    assert [one.timings.profile for one in advice.options] == ["wan", "local", "lan"]
    assert advice.configuration == '{\n  "profile": "wan"\n}\n'


@pytest.mark.parametrize(("on", "size"), [("auto", 200), ("sim", 600)])
def test_results_from_a_smaller_cluster_are_labelled(on: str, size: int) -> None:
    engine = FormulaEngine()
    advice = find_settings(targets_with(members="600", stalls="2s/10m"), engine, on=on)
    sizes = {(trial.kind, trial.scenario.cluster.nodes) for trial in engine.trials}
    assert sizes == {("quiet", 600), ("crashes", 600), ("outage", 600), ("outage", size)}
    is_smaller = size < 600
    assert ("(200 members)" in table(advice)[-4][1]) == is_smaller
    assert ("simulated with 200 members" in " ".join(advice.notes)) == is_smaller
    assert bool(advice.recommended.unmet) == is_smaller


@pytest.mark.parametrize(("days", "unmet"), [(30, ("false-positives",)), (300, ())])
def test_bound_accounts_for_unobserved_stalls(days, unmet) -> None:
    observed = f"{{for: {24 * days}h, unseen-stalls-every: {8 * days}h}}"
    options = {"members": "5", "network": f"{{observed: {observed}}}", "false-positives": "1/month"}
    best = find_settings(read_targets(None, options), FormulaEngine()).recommended
    assert best.figures.false_positives_max * MONTH == pytest.approx(3 * 30.44 / days, rel=0.01)
    assert best.unmet == unmet


def test_measurement_without_stall_data_cannot_confirm_a_target() -> None:
    options = {"members": "5", "network": "{observed: {for: 0s}}", "false-positives": "1/month"}
    advice = find_settings(read_targets(None, options), FormulaEngine())
    assert advice.recommended.unmet == ("false-positives",)
    assert "cannot show stalls" in " ".join(advice.notes)


def interrupted_after(runs: int) -> Advice:
    def stop(progress) -> None:
        if progress.runs >= runs:
            raise KeyboardInterrupt

    return find_settings(targets_with(detect_within="20s"), FormulaEngine(), on_progress=stop)


def test_an_interrupted_search_reports_partial_results() -> None:
    with pytest.raises(OperationError, match="before any result"):
        interrupted_after(2)
    for runs in (6, 33, 51):
        advice = interrupted_after(runs)
        assert advice.state == "interrupted"
        assert advice.recommended.figures.longest_stall is None
        assert column(advice, "profile lan")["longest stall"] == "not measured"
    # Without trials, every stall counts as a false positive.
    assert interrupted_after(6).recommended.figures.false_positives_max >= 1 / 600


def test_time_is_reserved_for_the_longest_pause_and_stall() -> None:
    search = SettingsSearch(
        targets_with(detect_within="20s"), FormulaEngine(), used=lambda: 0.8 * (search.runs > 25)
    )
    search.run()
    advice = advice_of(search)
    assert advice.state == "time is over"
    assert all(one.figures.longest_stall for one in advice.options)


def test_the_time_limit_ends_the_search() -> None:
    engine = FormulaEngine()
    targets = targets_with(detect_within="20s")
    search = SettingsSearch(targets, engine, used=lambda: len(engine.trials) / 40)
    search.run()
    advice = advice_of(search)
    assert advice.state == "time is over"
    assert len(engine.trials) == 40
    assert "Raise --time" in advice.notes[0]
