"""CPU time and memory of gossip storms on the model, beside what could answer the same question.

    python -m bench storms                  # about half an hour
    python -m bench storms --only crash million

Each figure is for the whole command, with the compiled loops in the cache. The programs run one
after the other. The row with memberlist needs Go.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from bench.speed import ROOT, export, python_in
from tests.interop.oracle.runs import Experiment, Fault, build_oracle

BASELINE = "2c8f1cfe"
"""The last release whose model used array passes."""
SIM, GO = "sim", "memberlist"


class Storm(NamedTuple):
    """A scenario, and the program that the model is compared with."""

    label: str
    cluster: str
    rest: str
    """The other keys of the scenario file."""
    other: str = ""


_CONVERGED = "start: converged"
STORMS = {
    "crash": Storm(
        "200 of 2,000 crash",
        f"profile: lan, nodes: 2000, {_CONVERGED}",
        "steps: [{at: 2s, kill: random 10%}], duration: 60s, expect: [{converged: , within: 2m}]",
        BASELINE,
    ),
    "scale-in": Storm(
        "200 of 2,000 leave",
        f"product: consul, nodes: 2000, {_CONVERGED}",
        "steps: [{at: 1s, leave: random 200}], duration: 1m",
        SIM,
    ),
    "memberlist": Storm(
        "100 of 1,000 crash",
        f"profile: lan, compat: upstream, nodes: 1000, {_CONVERGED}",
        "steps: [{at: 2s, kill: random 10%}], duration: 60s",
        GO,
    ),
    "leave": Storm(
        "1,000 of 10,000 leave",
        f"product: consul, nodes: 10000, {_CONVERGED}",
        "steps: [{at: 1s, leave: random 1000}], duration: 1m",
    ),
    "join": Storm(
        "5,000 join and their queues drain",
        "profile: lan, nodes: 5000",
        "duration: 20m, expect: [converged]",
    ),
    "million": Storm(
        "1 of 1,000,000 crashes",
        f"profile: lan, nodes: 1000000, {_CONVERGED}",
        "steps: [{kill: random, id: crash}], expect: [{detected: , within: 60s, of: crash},"
        " {false-positives: 0, always: true}]",
        BASELINE,
    ),
}
FIRST_USE = Storm("the first use, which compiles", f"nodes: 10, {_CONVERGED}", "duration: 1s")
MEMBERLIST = Experiment(1000, 60, (Fault("kill", tuple(range(10, 1001, 10)), 2),))


class Cost(NamedTuple):
    """What one command used."""

    seconds: float
    megabytes: float


def cost_of(command: Sequence[str | Path], **variables: str) -> Cost:
    """Run a command with further environment variables, and return its CPU time and peak memory."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=os.environ | variables) as child:
        _, status, usage = os.wait4(child.pid, 0)
    if status:
        raise subprocess.CalledProcessError(os.waitstatus_to_exitcode(status), command)
    return Cost(usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6)


def run_storm(storm: Storm, directory: Path, on: str = "model", checkout: Path = ROOT) -> Cost:
    """Measure `swimnomad run`, with a cache of compiled loops in `directory`."""
    file = directory / "storm.yaml"
    file.write_text(f"{{cluster: {{{storm.cluster}}}, {storm.rest}}}\n")
    command = [*python_in(checkout), "-m", "swimnomad", "run", str(file), "--on", on]
    return cost_of(command, NUMBA_CACHE_DIR=str(directory / "cache"))


def run_other(storm: Storm, directory: Path) -> Cost | None:
    """Measure the program that a storm is compared with. Return None if there is none."""
    if storm.other == SIM:
        return run_storm(storm, directory, "sim")
    if storm.other == BASELINE:
        if not (checkout := directory / BASELINE).exists():
            checkout.mkdir()
            if not export(BASELINE, checkout):
                checkout.rmdir()
                return None
            subprocess.run([sys.executable, "-m", "compileall", "-q", checkout / "swimnomad"])
        return run_storm(storm, directory, checkout=checkout)
    if storm.other == GO and shutil.which("go"):
        experiment = f"-experiment={msgspec.json.encode(MEMBERLIST).decode()}"
        options = [experiment, "-runs=1", f"-output={directory / 'runs'}", "-test.timeout=30m"]
        program = build_oracle(directory)  # type: ignore[no-untyped-call]
        return cost_of([program, *options], GOMAXPROCS="1")
    return None


def main() -> None:
    """Print each row as soon as it is measured."""
    parser = argparse.ArgumentParser(prog="python -m bench storms")
    parser.add_argument("--only", nargs="+", choices=STORMS, default=STORMS)
    storms = [FIRST_USE, *(STORMS[name] for name in parser.parse_args().only)]
    subprocess.run([sys.executable, "-m", "compileall", "-q", ROOT / "swimnomad"], check=True)
    with tempfile.TemporaryDirectory() as directory:
        for storm in storms:
            own = run_storm(storm, Path(directory))
            text = f"{storm.label:40} {own.seconds:6.1f} s {own.megabytes:6,.0f} MB"
            if other := run_other(storm, Path(directory)):
                ratio = other.seconds / own.seconds
                text += f"   {storm.other}: {other.seconds:.1f} s, {ratio:.3g} times as long"
            elif storm.other:
                text += f"   {storm.other} is not available"
            print(text, flush=True)


if __name__ == "__main__":
    main()
