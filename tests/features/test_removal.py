"""Deletes one optional part at a time in a copy of the project, and uses what is left."""

import re
import shutil
import subprocess
import sys
from typing import NamedTuple

import pytest

from swimnomad.scenario.spec.features import FEATURES
from tests.test_docs import ROOT, tracked

ENGINE_TESTS = ("tests/sim", "tests/journal", "tests/scenario/facts", "tests/scenario/running")
QUICK = "not (slow or long or live or needs or real_clock)"


class Part(NamedTuple):
    """What to delete, the file and the pattern of its entry, and a use of it with the error."""

    paths: tuple[str, ...]
    listing: str
    entry: str
    use: tuple[str, ...]
    error: str
    status: int = 2


def feature(name, file, error=""):
    error = error or f"needs the feature `{name}`, which this copy of swimnomad does not have"
    listing, entry = "scenario/spec/features.py", rf'    "{name}",\n'
    return Part((f"features/{name}",), listing, entry, ("run", file), error)


def tool(name):
    entry = rf' +"{name}": ".*\n'
    return Part((f"tools/{name}",), "cli/root.py", entry, (name,), f"unknown command '{name}'")


FILES = {
    "updates.yaml": "cluster: {product: memberlist}\nsteps: [broadcast: {}]",
    "ring.yaml": "cluster: {product: mimir}\nsteps: [kill: node-1]",
    "servers.yaml": "cluster: {raft: true}\nsteps: [kill: node-1]",
    "clients.yaml": "cluster: {product: nomad, clients: 2}\nsteps: [kill: node-1]",
    "api.yaml": "steps: [run: ls]",
    "tool_nodes.yaml": (
        "cluster: {raft: true, programs: {own: {command: [python]}}, kind: {own: [node-5]}}\n"
        "steps: [kill: node-1]"
    ),
    "extensions.yaml": "modules: own.py\nsteps: [kill: node-1]",
    "own.py": "from swimnomad import check",
    "apps.yaml": "cluster: {program: serf}\nsteps: [kill: node-1]",
}
PARTS = {
    "updates": feature("updates", "updates.yaml", "steps[0].broadcast: unknown step"),
    "ring": feature("ring", "ring.yaml"),
    "servers": feature("servers", "servers.yaml"),
    "clients": feature("clients", "clients.yaml"),
    "apps": feature("apps", "apps.yaml"),
    "drills": feature("drills", "drill"),
    "api": feature("api", "api.yaml", "steps[0].run: unknown step"),
    "tool_nodes": feature("tool_nodes", "tool_nodes.yaml"),
    "extensions": Part(
        ("features/extensions",),
        "scenario/spec/features.py",
        r'    "extensions",\n',
        ("run", "extensions.yaml", "--allow-commands"),
        "No module named 'swimnomad.features.extensions'",
        status=1,
    ),
    "model": Part(
        ("sim/model", "scenario/backends/model", "scenario/launching/model.py"),
        "scenario/spec/capabilities.py",
        r'    "model": Capabilities\(\n(?:        .*\n)+    \),\n',
        ("run", "kill-one", "--on", "model"),
        "unknown backend 'model'; expected one of sim, live, hosts, compose",
    ),
    **{name: tool(name) for name in ("diagnose", "tune", "lab")},
}


def copy_without(part, directory):
    """Copy the project, without a part's files and its entry in the list of such parts."""
    deleted = [ROOT / "swimnomad" / path for path in part.paths]
    assert all(path.exists() for path in deleted)
    for path in tracked("swimnomad", "scenarios", "tests", "docs", "pyproject.toml"):
        if not any(map(path.is_relative_to, deleted)):
            target = directory / path.relative_to(ROOT)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, target)
    listing = directory / "swimnomad" / part.listing
    text, count = re.subn(part.entry, "", listing.read_text())
    assert count == 1
    listing.write_text(text)


def python(directory, *arguments):
    """Run a module of the copy, which comes first in the path because it is the directory."""
    command = [sys.executable, "-m", *arguments]
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=600)
    return done.returncode, done.stdout + done.stderr


def test_every_feature_is_tried():
    assert PARTS.keys() >= set(FEATURES)


@pytest.mark.long
@pytest.mark.parametrize("name", PARTS)
def test_engine_works_without(name, tmp_path):
    part = PARTS[name]
    copy_without(part, tmp_path)
    for file, text in FILES.items():
        (tmp_path / file).write_text(text)
    sweep = (
        "sweep",
        "kill-one",
        "--set",
        "cluster.nodes=4,6",
        "--seeds",
        "1..3",
        "--cache-dir",
        "cache",
    )
    for words in (("--help",), ("run", "kill-one", "--report", "run"), (*sweep, "--report", "all")):
        status, output = python(tmp_path, "swimnomad", *words)
        assert status == 0, output
    status, output = python(tmp_path, "swimnomad", *part.use)
    assert status == part.status, output
    assert part.error in output
    options = ("-q", "-m", QUICK, "-p", "tests.features.skip_missing", "--ignore=tests/sim/model")
    status, output = python(tmp_path, "pytest", *options, *ENGINE_TESTS)
    assert status == 0, output[-5000:]
    counts = {word: int(count) for count, word in re.findall(r"(\d+) (passed|skipped)", output)}
    assert counts["passed"] > 5 * counts.get("skipped", 0)
