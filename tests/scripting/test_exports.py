"""Exports of `swimnomad`, their types, generated files and example scripts."""

import ast
import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

import swimnomad

ROOT = Path(__file__).resolve().parents[2]
SCRIPTS = sorted((ROOT / "scenarios").glob("*.py"))


def python(*words, cwd=ROOT):
    return subprocess.run(
        [sys.executable, *map(str, words)], cwd=cwd, capture_output=True, text=True
    )


def test_importing_the_package_is_lazy():
    before = "import importlib, sys, types, warnings; old = set(sys.modules)"
    code = f"{before}; import swimnomad; print(*set(sys.modules) - old)"
    loaded = set(python("-c", code).stdout.split())
    assert "swimnomad" in loaded
    others = {name for name in loaded if not name.startswith(("importlib", "swimnomad.base"))}
    assert others == {"swimnomad"}


def test_a_script_does_not_import_the_charts():
    loaded = python("-c", "from swimnomad import Simulation; import sys; print(*sys.modules)")
    modules = set(loaded.stdout.split())
    assert "swimnomad.scripting" in modules
    assert modules.isdisjoint({"swimnomad.tools.report.epidemic", "xml"})


def test_every_imported_name_is_exported():
    tree = ast.parse(Path(swimnomad.__file__).read_text())
    imports = [node for node in tree.body if isinstance(node, ast.ImportFrom)]
    imported = {name.name for node in imports for name in node.names}
    assert sorted(imported - {"errors", "__version__"}) == sorted(swimnomad.__all__)
    assert all(getattr(swimnomad, name) for name in imported)
    assert python("-c", "import swimnomad; swimnomad.errors.UsageError").returncode == 0
    with pytest.raises(AttributeError):
        swimnomad.Simulaton  # noqa: B018


def test_generated_methods_and_reference_are_up_to_date(monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["python_api.py", "--check"])
    status = runpy.run_path(str(ROOT / "scripts" / "python_api.py"))["main"]()
    assert (status, capsys.readouterr().out) == (0, "")


def test_pause_script_finds_an_excessive_pause(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    runpy.run_path(str(ROOT / "scenarios" / "pause_survival.py"))
    first, *_, last = capsys.readouterr().out.splitlines()
    assert "flaps 0" in first
    assert "flaps 1" in last
    assert (tmp_path / "pause.html").exists()


@pytest.mark.slow
def test_upgrade_script_saves_a_passing_scenario(tmp_path, monkeypatch):
    from swimnomad.scenario.run import run_file

    monkeypatch.chdir(tmp_path)
    sim = runpy.run_path(str(ROOT / "scenarios" / "upgrade_with_crash.py"))["sim"]
    result = run_file(tmp_path / "upgrade.yaml")
    assert result.passed
    assert result.checks == sim.result().checks


@pytest.mark.slow
def test_the_hypothesis_script_passes_outside_the_checkout(tmp_path):
    script = tmp_path / "test_random_faults.py"
    script.write_bytes((ROOT / "scenarios" / script.name).read_bytes())
    done = python("-m", "pytest", "-q", "--hypothesis-seed=1", script.name, cwd=tmp_path)
    assert "1 passed" in done.stdout, done.stdout


def guide_examples():
    page = (ROOT / "docs" / "how-to" / "python.md").read_text(encoding="utf-8")
    blocks = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    return "\n".join(block for block in blocks if "pandas" not in block)


@pytest.mark.real_clock
def test_guide_examples_run(tmp_path):
    (tmp_path / "guide.py").write_text(guide_examples())
    done = python("guide.py", cwd=tmp_path)
    assert done.returncode == 0, done.stderr


MISTAKES = """\
import swimnomad
sim = swimnomad.Simulaton()
swimnomad.Simulation(profile="fast")
swimnomad.Simulation().pause("node-1", durration="8s")
swimnomad.Simulation().restart("node-1", data="none")
swimnomad.Simulation().expect(swimnomad.checks.status("node-1", "dead"))
swimnomad.Simulation().events()[0]["when"]
"""


@pytest.mark.slow
def test_mypy_accepts_the_examples_and_finds_mistakes(tmp_path):
    (tmp_path / "guide.py").write_text(guide_examples())
    (tmp_path / "mistakes.py").write_text(MISTAKES)
    done = python("-m", "mypy", "--strict", *SCRIPTS, *tmp_path.glob("*.py"))
    errors = set(re.findall(r"(\w+)\.py:(\d+): error", done.stdout))
    assert errors == {("mistakes", str(line)) for line in range(2, 8)}, done.stdout
