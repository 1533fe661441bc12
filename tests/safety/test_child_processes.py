"""Child processes ignore the current directory, and are cleaned up despite repeated Ctrl-C."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

import swimnomad
from swimnomad.cli.common.interrupts import endings_as_interrupts
from swimnomad.live.runtime.interrupts import interrupts_deferred

# -P keeps the current directory off the import path, as in an installed program.
PROGRAM = [sys.executable, "-P", "-c", "from swimnomad.cli import main; raise SystemExit(main())"]


def plant_modules(directory):
    for name in ("trio", "msgspec", "pickle"):
        (directory / f"{name}.py").write_text('open("RAN.txt", "a")\nraise SystemExit(1)\n')


@pytest.mark.parametrize(
    "command",
    [
        [*PROGRAM, "run", "s.yaml", "--on", "live"],
        [sys.executable, "-m", "swimnomad", "run", "s.yaml", "--seeds", "1..2", "--jobs", "2"],
    ],
    ids=["agents", "workers"],
)
@pytest.mark.slow
def test_children_do_not_import_from_the_current_directory(tmp_path, command):
    plant_modules(tmp_path)
    (tmp_path / "s.yaml").write_text("cluster: {nodes: 1}\nduration: 100ms\n")
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert not (tmp_path / "RAN.txt").exists()
    assert done.returncode == 0, done.stderr


def test_every_interpreter_is_started_through_one_module():
    sources = Path(swimnomad.__file__).parent.rglob("*.py")
    starters = [one.name for one in sources if re.search(rb"sys\.executable", one.read_bytes())]
    assert starters == ["children.py"]


@pytest.mark.slow
def test_repeated_ctrl_c_cleans_up_without_traceback(tmp_path):
    (tmp_path / "s.yaml").write_text("cluster: {nodes: 2}\nduration: 100s\n")
    (tmp_path / "tmp").mkdir()
    # Send another Ctrl-C whenever an agent is stopped or a directory deleted.
    script = """
import os, signal, sys
from swimnomad.cli import main
agents = 0
def press(event, arguments):
    global agents
    agents += event == "subprocess.Popen" and "agent" in arguments[1]
    if agents == 2 and event in ("subprocess.Popen", "os.kill", "os.rmdir", "shutil.rmtree"):
        print(event, flush=True)
        signal.raise_signal(signal.SIGINT)
sys.addaudithook(press)
sys.exit(main(["run", "s.yaml", "--on", "live"]))
"""
    done = subprocess.run(
        [sys.executable, "-c", script],
        cwd=tmp_path,
        env={**os.environ, "TMPDIR": str(tmp_path / "tmp")},
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert {"os.kill", "os.rmdir"} <= set(done.stdout.split())
    assert done.returncode == 1
    assert "Traceback" not in done.stderr
    assert not list((tmp_path / "tmp").iterdir())
    assert not [one for one in psutil.process_iter(["cwd"]) if one.info["cwd"] == str(tmp_path)]


def test_signals_after_the_first_are_ignored():
    with endings_as_interrupts():
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(signal.SIGINT)
        signal.raise_signal(signal.SIGTERM)


def test_deferred_interrupt_is_raised_after_the_block():
    seen = []
    with pytest.raises(KeyboardInterrupt), interrupts_deferred(lambda: seen.append("signal")):  # noqa: PT012
        signal.raise_signal(signal.SIGINT)
        seen.append("end")
    assert seen == ["signal", "end"]
