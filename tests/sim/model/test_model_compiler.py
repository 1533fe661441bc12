"""The model gives the same results compiled and uncompiled, and caches its machine code."""

import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.sim.model import compiler
from swimnomad.sim.model.loops import network
from swimnomad.sim.model_limits import is_compiler_disabled

EVERYTHING = """
cluster:
  zones: {a: 7, b: 7}
  product: PRODUCT
  overrides: {retransmit_mult: 2}
network:
  loss: 3%
  latency: {lognormal: [2ms, 0.5]}
  links: [{between: [a, b], latency: {pareto: [5ms, 2]}}]
  stalls: {every: 15s, for: 2s, of: one, packets: late}
steps:
  - {at: 2s, pause: {target: a-1, for: 45s}}
  - {leave: random 2 of b, background: true, id: gone}
  - start: 3
  - {after: 1s, partition: {side: a-2, for: 10s}}
  - latency: {target: a-3, delay: {normal: [300ms, 200ms]}, for: 8s}
  - {after: 10s, restart: of gone}
  - replace: {target: a-4, how: kill}
duration: 90s
"""
RUN = sys.executable, "-m", "swimnomad", "run", "kill-one", "--on", "model"


@pytest.mark.slow
@pytest.mark.parametrize("product", ["swimnomad", "consul", "loki"])
def test_seed_gives_the_same_result_compiled_and_uncompiled(product, monkeypatch):
    scenario, results = load_text(EVERYTHING.replace("PRODUCT", product), "model"), []
    for is_disabled in "01":
        monkeypatch.setenv("NUMBA_DISABLE_JIT", is_disabled)
        assert (compiler.compiled_loops() is None) == (is_disabled == "1")
        results.append(replace(run_scenario(scenario, 1, RunOptions(on="model")), wall_seconds=0))
    assert results[0] == results[1]
    assert results[0].flap_episodes


def test_quick_tests_compile_nothing():
    assert compiler.compiled_loops() is None


def test_model_runs_with_a_warning_if_numba_is_missing(tmp_path):
    (tmp_path / "numba.py").write_text("raise ImportError('no wheel')")
    path = os.pathsep.join([str(tmp_path), *filter(None, [os.environ.get("PYTHONPATH")])])
    environment = {**os.environ, "PYTHONPATH": path, "NUMBA_DISABLE_JIT": "0"}
    environment["NUMBA_CACHE_DIR"] = str(tmp_path)
    done = subprocess.run(RUN, env=environment, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    assert done.stderr.startswith("warning: the model runs uncompiled, because Numba cannot be")


@pytest.mark.parametrize(
    ("text", "variable", "is_disabled"),
    [
        ("disable_jit: 1", None, True),
        ("DISABLE_JIT: true", None, True),
        ("disable_jit: 1", "0", False),
        ("disable_jit: 0", "1", True),
        ("disable_jit: '0'", None, False),
        ("color_scheme: dark_bg", None, False),
        ("", None, False),
    ],
)
def test_numba_configuration_file_can_disable_the_compiler(
    tmp_path, monkeypatch, text, variable, is_disabled
):
    monkeypatch.chdir(tmp_path)
    Path(".numba_config.yaml").write_text(text)
    monkeypatch.delenv("NUMBA_DISABLE_JIT")
    if variable is not None:
        monkeypatch.setenv("NUMBA_DISABLE_JIT", variable)
    assert is_compiler_disabled() == is_disabled


@pytest.mark.parametrize(
    ("text", "warning"),
    [("disable_jit: 1", ""), ("disable_jit: [", "check .numba_config.yaml, if it exists")],
)
def test_model_runs_uncompiled_because_of_numba_configuration_file(tmp_path, text, warning):
    (tmp_path / ".numba_config.yaml").write_text(text)
    environment = {name: value for name, value in os.environ.items() if name != "NUMBA_DISABLE_JIT"}
    environment["NUMBA_CACHE_DIR"] = str(tmp_path)
    done = subprocess.run(RUN, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert done.stderr.rpartition("; ")[2].strip() == warning


@pytest.mark.long
def test_first_use_says_that_it_compiles_and_the_second_uses_the_cache(tmp_path):
    environment = {**os.environ, "NUMBA_CACHE_DIR": "", "XDG_CACHE_HOME": str(tmp_path)}
    first, second = (
        subprocess.run(RUN, env=environment, capture_output=True, text=True, check=True)
        for _ in range(2)
    )
    assert first.stderr.startswith("compiling the model")
    assert second.stderr == ""
    assert len(list((tmp_path / "swimnomad" / "model").glob("*.code"))) == 1


@pytest.mark.slow
def test_run_with_cached_loops_does_not_import_numba():
    compiler.compiled_loops()
    command = [RUN[0], "-X", "importtime", *RUN[1:]]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    imported = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "llvmlite.binding" in imported
    assert not imported & {"numba", "trio"}


CODE = b"machine\ncode" * 1000


@pytest.fixture
def compile_once(tmp_path, monkeypatch):
    """Return a function that loads a stand-in for the loops, and says whether it had to compile."""
    compiled = []

    def compile_loops():
        compiled.append(True)
        return b"main", CODE

    def load():
        compiled.clear()
        assert compiler._load.__wrapped__() == (b"main", CODE)
        return bool(compiled)

    pytest.importorskip("llvmlite")
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(tmp_path))
    monkeypatch.setitem(sys.modules, "numba", SimpleNamespace())
    monkeypatch.setitem(vars(compiler), "entry", SimpleNamespace(compile_loops=compile_loops))
    monkeypatch.setattr(compiler, "_LinkedLoops", tuple)
    return load


@pytest.mark.parametrize(
    "damage",
    [lambda _: b"", lambda data: data[:5000], lambda data: data[:500] + bytes(4096) + data[4596:]],
    ids=["empty", "cut", "zeros"],
)
def test_damaged_cache_is_compiled_again(compile_once, tmp_path, damage):
    assert [compile_once(), compile_once()] == [True, False]
    (archive,) = tmp_path.rglob("*.code")
    archive.write_bytes(damage(archive.read_bytes()))
    assert [compile_once(), compile_once()] == [True, False]


def fail(*_, **__):
    raise OSError("refused")


def test_filled_cache_is_used_without_write_access(compile_once, monkeypatch):
    compile_once()
    monkeypatch.setattr(Path, "mkdir", fail)
    assert not compile_once()


@pytest.mark.parametrize("call", ["fcntl.flock", "pathlib.Path.write_bytes"])
def test_failing_lock_or_full_disk_does_not_stop_a_run(compile_once, tmp_path, monkeypatch, call):
    monkeypatch.setattr(call, fail)
    assert compile_once()
    assert {path.suffix for path in (tmp_path / "model").iterdir()} <= {".lock", ".code"}


@pytest.mark.slow
def test_cache_is_not_used_after_a_constant_of_the_core_has_changed(monkeypatch):
    before = compiler._digest()
    monkeypatch.setattr(network, "SYN_TIMEOUT", 3.0)
    assert compiler._digest() != before
