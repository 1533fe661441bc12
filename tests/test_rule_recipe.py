"""Follows "Try another protocol rule" in CONTRIBUTING.md on a copy of the project."""

import csv
import re
import shutil

import pytest

from tests.test_fault_recipe import ROOT, patched, patches_of, python


@pytest.mark.slow
def test_parallel_sweep_compares_the_new_rule_with_the_old_one(tmp_path) -> None:
    for name in ("swimnomad", "scenarios"):
        shutil.copytree(ROOT / name, tmp_path / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name, patch in patches_of("Try another protocol rule"):
        (tmp_path / name).write_text(patched((tmp_path / name).read_text(), patch))
    (command,) = re.findall(r"(?m)^swimnomad .*patient.*", (ROOT / "CONTRIBUTING.md").read_text())
    python(
        tmp_path,
        "-m",
        *command.split(),
        "--jobs",
        "2",
        "--cache-dir",
        "cache",
        "--csv",
        "sweep.csv",
    )
    with (tmp_path / "sweep.csv").open() as file:
        usual, patient = (float(row["detection_p50_s"]) for row in csv.DictReader(file))
    assert patient > 2 * usual
