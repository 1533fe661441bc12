"""Follows "Add a figure" in CONTRIBUTING.md on a copy of the project, and looks for the figure."""

import csv
import json
import shutil
from pathlib import Path

import pytest

from swimnomad.scenario.spec.units import show_seconds
from tests.test_fault_recipe import ROOT, patched, patches_of, python
from tests.tools.report.page_reader import PageReader, unpacked

PATCHES = patches_of("Add a figure")
FIELD = "slowest_check_s"


@pytest.fixture(scope="module")
def project(tmp_path_factory) -> Path:
    copy = tmp_path_factory.mktemp("recipe")
    for name in ("swimnomad", "scripts", "scenarios", "docs"):
        shutil.copytree(ROOT / name, copy / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name, patch in PATCHES:
        (copy / name).write_text(patched((copy / name).read_text(), patch))
    return copy


def test_recipe_applies_and_touches_two_source_files() -> None:
    assert [Path(name).name for name, _ in PATCHES] == ["result.py", "figures.py"]
    for name, patch in PATCHES:
        compile(patched((ROOT / name).read_text(), patch), name, "exec")


@pytest.mark.slow
def test_new_figure_reaches_the_json_the_summary_and_the_reports(project) -> None:
    options = "--seeds", "1..2", "--jobs", "1", "--report", "runs"
    assert "slowest check: " in python(project, "-m", "swimnomad", "run", "kill-one", *options)
    seconds = json.loads((project / "runs/seed-1/result.json").read_text())[FIELD]
    (contents,) = unpacked((project / "runs/seed-1/report.html").read_text(), "contents")
    assert ["Slowest check", show_seconds(seconds)] in contents["figures"]
    assert "Slowest check" in PageReader((project / "runs/index.html").read_text()).text


@pytest.mark.slow
def test_new_figure_reaches_every_output_of_a_sweep(project) -> None:
    options = "--set cluster.profile=local,wan --seeds 1..8 --jobs 1 --cache-dir cache"
    outputs = "--json sweep.json --csv sweep.csv --report sweep"
    command = f"-m swimnomad sweep kill-one {options} {outputs}"
    output = python(project, *command.split(), status=1)  # With `wan`, detection is too slow.
    assert "slowest check" in " ".join(output.split())
    fast, slow = json.loads((project / "sweep.json").read_text())["combinations"]
    assert fast["measures"][FIELD]["value"] < slow["measures"][FIELD]["value"]
    assert slow["changes"][FIELD] == 1
    columns = next(csv.reader((project / "sweep.csv").read_text().splitlines()))
    assert {FIELD, f"{FIELD}_low", f"{FIELD}_high", f"{FIELD}_worst"} <= set(columns)
    page = PageReader((project / "sweep/index.html").read_text())
    assert FIELD in [section["id"] for section in page.named("section")]


@pytest.mark.slow
def test_new_figure_reaches_the_reference(project) -> None:
    python(project, "scripts/python_api.py")
    entry = f"# the longest time until a check passed\n{FIELD}: float | None\n"
    assert entry in (project / "docs/reference/python.md").read_text()
