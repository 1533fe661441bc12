"""Tolerance bands, stored results and the generated page."""

import math
from pathlib import Path

import pytest

from reproduce.__main__ import RESULTS, load, main, parse, store
from reproduce.expectations import EXPECTATIONS
from reproduce.experiments import EXPERIMENTS
from reproduce.reasons import REASONS, UNKNOWN
from reproduce.report import Run, Session, misses, page, terminal_lines
from reproduce.rows import Band, Expectation, Measurement, Verdict, around, judge, near
from reproduce.setups import SETUPS

ROW = Expectation("row", "a quantity", "a source", "10", near(10, 1))


def run_of(name: str, *measurements: Measurement) -> Run:
    return Run(name, measurements, 3.0, 5.0, 2)


def measured(value: float, key: str = "row") -> Measurement:
    return Measurement(key, value, f"{value:g}", "1 trial")


@pytest.mark.parametrize("value", [9.0, 10.0, 11.0])
def test_band_includes_its_bounds(value: float) -> None:
    assert judge(ROW, measured(value)) is Verdict.IN_BAND


@pytest.mark.parametrize("value", [8.999, 11.001, math.nan, math.inf, -math.inf])
def test_value_outside_the_band_or_nan_is_a_miss(value: float) -> None:
    assert judge(ROW, measured(value)) is Verdict.MISS


def test_judge_rejects_a_mismatched_key() -> None:
    with pytest.raises(AssertionError):
        judge(ROW, measured(10, "other"))


def test_relative_and_absolute_bands() -> None:
    assert (around(200, 0.02).low, around(200, 0.02).high) == pytest.approx((196, 204))
    assert (near(-1.7, 0.4).low, near(-1.7, 0.4).high) == pytest.approx((-2.1, -1.3))


@pytest.mark.parametrize(
    ("band", "text"),
    [
        (Band(0, 0), "exactly 0"),
        (Band(high=3), "≤ 3"),
        (Band(low=5), "≥ 5"),
        (Band(9.4, 10.2), "9.4 … 10.2"),
    ],
)
def test_band_formatting(band: Band, text: str) -> None:
    assert str(band) == text


def test_page_shows_miss_with_reason() -> None:
    key = "kill-100-p50"
    run = run_of("memberlist-kill", measured(20.0, key), measured(12.0, "kill-100-p99"))
    text = page(Session((run,), 1))
    assert [one.key for one in misses([run])] == [key]
    assert "2 rows, 1 in band, 1 missed" in text
    assert f"| 20 | **{Verdict.MISS.value}** |" in text
    reason = " ".join(REASONS.get(key, UNKNOWN).split())
    assert f"**MISS** {EXPECTATIONS[key].quantity}: {reason}." in text
    assert "MISS     kill-100-p50" in "\n".join(terminal_lines(run))


def test_row_within_tolerance_shows_no_reason() -> None:
    run = run_of("memberlist-kill", measured(12.0, "kill-100-p99"))
    assert "MISS" not in page(Session((run,), 1))


def test_reasons_and_setups_refer_to_existing_rows_and_experiments() -> None:
    assert set(REASONS) <= set(EXPECTATIONS)
    assert list(SETUPS) == list(EXPERIMENTS)


def test_only_full_run_writes_page_by_default() -> None:
    assert parse([]).keep
    assert not parse(["--quick"]).keep
    assert not parse(["formulas"]).keep
    assert parse(["formulas", "--keep"]).keep


def test_page_matches_the_stored_results() -> None:
    assert (
        page(load(RESULTS))
        == (RESULTS.parent.parent / "docs/explanation/reproduction.md").read_text()
    )


@pytest.mark.parametrize("arguments", [["nothing-of-the-kind"], ["--jobs", "0"]])
def test_invalid_usage_exits_with_2(arguments: list[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        parse(arguments)
    assert ended.value.code == 2


def test_partial_run_updates_only_its_own_results(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    results, output = tmp_path / "results.json", tmp_path / "page.md"
    places = ["--results", str(results), "--output", str(output)]
    old = run_of("formulas", measured(3.0, "push-pull"))
    other = run_of("memberlist-kill", measured(12.0, "kill-100-p99"))
    store(Session((old, other), 1, quick=True), results)
    assert main(["formulas", "--quick", "--jobs", "1", "--keep", *places]) == 0
    assert "in band  retransmits" in capsys.readouterr().out
    formulas, kept = load(results).runs
    assert kept == other
    assert len(formulas.measurements) == 6
    written = output.read_text()
    assert "7 rows, 7 in band, 0 missed. Quick runs" in written
    output.unlink()
    assert main(["--again", *places]) == 0
    assert output.read_text() == written


def test_results_with_different_seeds_are_not_merged(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    results = tmp_path / "results.json"
    store(Session((run_of("formulas"),), 2, quick=True), results)
    before = results.read_text()
    assert main(["formulas", "--quick", "--keep", "--results", str(results)]) == 2
    assert "seed 1 cannot stand beside those of seed 2" in capsys.readouterr().err
    assert results.read_text() == before


def test_nan_measurement_round_trips(tmp_path: Path) -> None:
    store(Session((run_of("formulas", measured(math.nan)),), 1), tmp_path / "kept")
    assert math.isnan(load(tmp_path / "kept").runs[0].measurements[0].value)
