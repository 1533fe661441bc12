"""Follows "Add a fault" in CONTRIBUTING.md on a copy of the project, and runs the new fault."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parent.parent
SOURCE_FILES_MAX = 3
GENERATORS = ("scripts/python_api.py", "-m swimnomad.scenario.files.reference")
"""The parts of `make generate` that a new step affects."""
SCENARIO = """
cluster: {nodes: 4, profile: lan, start: converged}
steps:
  - {at: 100s, deafen: {target: node-2, for: 20s}}
  - {at: 150s, deafen: node-2, id: second}
  - {at: 170s, heal: second}
  - {at: 200s, deafen: {target: node-2, for: 1s, every: 10s, times: 2}}
expect:
  - converged:
  - {invariants: , always: true}
"""


def patches_of(title: str) -> list[tuple[str, str]]:
    """Return each patch of a recipe, with the file that the paragraph before it names."""
    recipe = (ROOT / "CONTRIBUTING.md").read_text().split(f"### {title}\n")[1].split("\n### ")[0]
    pattern = r"`(swimnomad/\S+\.py)`(?:(?!\n\n).)*\n\n```diff\n(.*?)```"
    patches = re.findall(pattern, recipe, re.DOTALL)
    assert len(patches) == recipe.count("```diff")
    return patches


PATCHES = patches_of("Add a fault")


def patched(text: str, patch: str) -> str:
    """Apply hunks that have no line numbers. A hunk without context is appended."""
    for hunk in patch.split("@@\n"):
        lines = hunk.splitlines(keepends=True)
        old = "".join(line[1:] for line in lines if line[0] != "+")
        new = "".join(line[1:] for line in lines if line[0] != "-")
        assert not old or text.count(old) == 1, f"the recipe is stale: {old}"
        text = text.replace(old, new) if old else f"{text}\n\n{new}"
    return text


def python(project: Path, *arguments: str, status: int = 0) -> str:
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=project,
        env={**os.environ, "PYTHONPATH": str(project)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.fixture(scope="module")
def project(tmp_path_factory) -> Path:
    copy = tmp_path_factory.mktemp("recipe")
    for name in ("swimnomad", "scripts", "scenarios", "docs"):
        shutil.copytree(ROOT / name, copy / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name, patch in PATCHES:
        (copy / name).write_text(patched((copy / name).read_text(), patch))
    for command in GENERATORS:
        assert f"/python {command}\n" in (ROOT / "Makefile").read_text()
        python(copy, *shlex.split(command))
    (copy / "deaf.yaml").write_text(SCENARIO)
    return copy


def test_recipe_applies_and_touches_at_most_three_source_files() -> None:
    assert 0 < len(dict(PATCHES)) <= SOURCE_FILES_MAX
    for name, patch in PATCHES:
        compile(patched((ROOT / name).read_text(), patch), name, "exec")


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("--skip-idle",)])
def test_new_fault_is_applied_undone_and_described(project, options) -> None:
    run = ("-m", "swimnomad", "run", "deaf.yaml", "--report", "out", *options)
    output = " ".join(python(project, *run).split())
    assert "deafened node-2 for up to 20" in output
    (journal,) = (project / "out").glob("journal*")
    lines = [json.loads(line) for line in journal.read_text().splitlines()]
    starts = [line["time"] for line in lines if line.get("fault") == "deafen" and line["on"]]
    assert starts == [100, 150, 200, 210]
    received = [
        line["time"]
        for line in lines
        if (line.get("node"), line.get("input")) == ("node-2", "DatagramReceived")
    ]
    for start, end in ((100, 120), (150, 170)):
        assert not [time for time in received if start < time < end]
        assert [time for time in received if end < time < end + 10]
    assert "deafen node-2 for 20" in (project / "out" / "record.jsonl").read_text()
    python(project, "-m", "swimnomad", "replay", str(journal), "--node", "node-2")


@pytest.mark.slow
def test_new_fault_is_refused_on_a_backend_without_its_protocol(project) -> None:
    output = python(project, "-m", "swimnomad", "run", "deaf.yaml", "--on", "model", status=2)
    assert "not supported on model" in output


@pytest.mark.slow
def test_new_fault_reaches_the_library_the_pages_and_the_reference(project) -> None:
    script = "from swimnomad import Simulation\nwith Simulation(3) as sim: sim.deafen('node-2')"
    python(project, "-c", script)
    for name in (
        "swimnomad/base/web/fault_looks.js",
        "docs/reference/scenarios.md",
        "docs/scenario.schema.json",
    ):
        assert "deafen" in (project / name).read_text(), name
