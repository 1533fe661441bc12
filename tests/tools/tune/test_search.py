"""The search and its answer, on an engine that knows formulas in place of simulations."""

from __future__ import annotations

import msgspec
import pytest

from swimnomad.tools.tune.advice import Advice, advice_of
from swimnomad.tools.tune.search import Effort, SettingsSearch
from swimnomad.tools.tune.showing import rows
from swimnomad.tools.tune.targets import read_targets
from tests.tools.tune.formula_engine import FormulaEngine

STALLS = {"members": "50", "latency": "2ms", "stalls": "5s/10m", "false-verdicts": "1/month"}
EFFORT = Effort(choices=24, finalists=3, rounds=2, crash_runs=20, trials=90)


def advised(engine: FormulaEngine, **targets: str) -> Advice:
    given = {name.replace("_", "-"): text for name, text in targets.items()}
    search = SettingsSearch(read_targets(None, {**STALLS, **given}), engine, effort=EFFORT)
    search.run()
    advice = advice_of(search)
    assert advice is not None
    return advice


def test_settings_that_outlast_stalls_are_found() -> None:
    advice = advised(FormulaEngine(), detect_within="15s", bandwidth="1kB")
    best = advice.recommended
    assert best.unmet == ()
    assert not best.is_rough
    assert best.figures.detection < 15
    usual = advice.options[-1]
    assert usual.name == "profile lan"
    assert "false-verdicts" in usual.unmet
    assert advice.state == "complete"
    assert "All targets are met" in advice.notes[0]
    assert next(iter(rows(advice)))[:4] == ("target", "15 s", "1", "1,000 B/s")


def test_the_answer_does_not_depend_on_how_many_runs_go_on_at_one_time() -> None:
    one, five = (advised(FormulaEngine(workers), detect_within="15s") for workers in (1, 5))
    assert one.to_json() == five.to_json()


def test_the_wish_that_stands_in_the_way_is_named() -> None:
    advice = advised(FormulaEngine(), detect_within="5s", bandwidth="1kB")
    assert advice.recommended.unmet
    assert any("cannot be met: given" in note for note in advice.notes), advice.notes


@pytest.mark.parametrize("runs", [3, 150])
def test_a_search_that_is_interrupted_tells_what_it_knows(runs: int) -> None:
    engine = FormulaEngine()
    targets = read_targets(None, {**STALLS, "detect-within": "15s"})

    def stop(_: object) -> None:
        if engine.runs >= runs:
            raise KeyboardInterrupt

    search = SettingsSearch(targets, engine, effort=EFFORT, on_progress=stop)
    with pytest.raises(KeyboardInterrupt):
        search.run()
    advice = advice_of(search, was_interrupted=True)
    if runs == 3:
        assert advice is None
        return
    assert advice is not None
    assert advice.state == "interrupted"
    assert advice.recommended.is_rough


def test_time_that_is_over_ends_the_search() -> None:
    engine = FormulaEngine()
    targets = read_targets(None, {**STALLS, "detect-within": "15s"})
    search = SettingsSearch(targets, engine, effort=EFFORT, used=lambda: engine.runs / 400)
    search.run()
    advice = advice_of(search)
    assert advice is not None
    assert advice.state == "time is over"
    assert engine.runs <= 401
    decoded = msgspec.json.decode(advice.to_json())
    assert decoded["options"][0]["timings"]["probe_interval"] > 0
