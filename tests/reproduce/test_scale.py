"""Compare the model with the exact simulator on a small subset of trials."""

import pytest

from reproduce.measurements import write_section
from reproduce.scale.__main__ import complete
from reproduce.scale.comparison import agreements, comparison_lines
from reproduce.scale.growth import growth_lines
from reproduce.scale.modelled import run_modelled
from reproduce.scale.stored import read_stored, write_stored
from reproduce.scale.trials import Case, Figures, trial_of


def test_stored_figures_are_current_and_not_recomputed(tmp_path) -> None:
    case, file, marked = Case(100, "random", 2), tmp_path / "exact.json", Figures(*range(8))
    write_stored({case.key: [marked]}, file)
    complete([case], file)
    assert read_stored(file) == {case.key: [marked, read_stored()[case.key][1]]}


def test_model_agrees_with_stored_figures() -> None:
    case = Case(100, "random", 4)
    exact = enumerate(read_stored()[case.key][: case.seeds])
    found = agreements([(its, run_modelled(trial_of(case, seed), seed)) for seed, its in exact])
    assert {name: one for name, one in found.items() if not one.holds} == {}


def test_miss_is_printed() -> None:
    exact = Figures(*[10.0] * 8)
    pairs = [(exact, exact._replace(detected=10.6, spread=10.4))] * 2
    text = "\n".join(comparison_lines({Case(100, "lan", 2): pairs}))
    assert text.startswith("14 of 16 figures agree.")
    assert "| **10.60 (10.00 ± 0.50) miss** | 10.40 (10.00 ± 0.50) |" in text


def test_generated_table_replaces_page_section(tmp_path) -> None:
    page = tmp_path / "page.md"
    page.write_text("head\n<!-- growth -->\nold\n<!-- end -->\nfoot\n")
    write_section("growth", growth_lines([(10, 3)]), page)
    head, table, foot = page.read_text().split("\n\n")
    assert (head, foot) == ("head\n<!-- growth -->", "<!-- end -->\nfoot\n")
    first_verdict = table.splitlines()[2].split(" | ")[2]
    assert float(first_verdict.removesuffix(" s")) == pytest.approx(6, abs=1)
