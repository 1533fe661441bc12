"""The main CPU costs, beside an earlier commit and other programs.

    pip install kinship                    # optional, like `serf` on PATH
    python -m bench speed                  # about five minutes
    python -m bench speed --only quiet embedded --against c984ef2
    python -m bench speed --compiled DIR   # adds the output of `scripts/compile_core.py DIR`

The programs in one row run at the same time, so that other load affects them equally. The cores of
a virtual machine can still differ in speed: to confirm a difference in `quiet` or `scenarios`, pin
the command to one core with `taskset -c 0`.

kinship does not publish its simulator as a package, so it appears only in the rows of real members.
"""

import argparse
import importlib.util
import json
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from importlib.metadata import version
from pathlib import Path

from packaging.requirements import Requirement

from bench import agents

ROOT = Path(__file__).resolve().parent.parent
BASELINE = "93cc13b8"
"""The previous release, 0.10.0."""
PEER = "peer"
AGENTS = 5
AGENT_IDLE_SECONDS = 60.0

QUIET = """
import gc, sys, time
from swimnomad.protocol.wire.tags import encode_tags
from swimnomad.sim.converged import swim_nodes
from swimnomad.sim.world import World

size, seconds, world = int(sys.argv[1]), int(sys.argv[2]), World(1)
tags = {"role": "nomad", "region": "global", "dc": "dc1", "build": "1.0.4"}
swim_nodes(world, size, meta=encode_tags(tags))
gc.collect()
gc.freeze()
start = time.process_time()
world.run_for(seconds)
print(size * seconds / (time.process_time() - start))
"""
SCENARIOS = {
    "100 Consul nodes, one kill, 10 min": """
        cluster: {product: consul, nodes: 100, start: converged}
        steps: [{at: 10s, kill: node-3}]
        duration: 10m
    """,
    "305 Consul nodes, a zone cut off for 90 s, 4 min": """
        cluster: {product: consul, zones: {a: 102, b: 102, c: 101}, start: converged}
        steps: [{at: 10s, partition: {side: c, for: 90s}}]
        duration: 4m
    """,
    "100 Consul nodes, 10% loss, 10 min": """
        cluster: {product: consul, nodes: 100, start: converged}
        steps: [{loss: {rate: 10%, for: 10m}}]
        duration: 11m
    """,
    "300 Consul nodes joining, 2 min": """
        cluster: {product: consul, nodes: 300}
        duration: 2m
    """,
}

Checkouts = dict[str, Path]
Rows = Iterator[tuple[str, dict[str, float]]]
"""Each row's label, and its figures by column."""


def python_in(checkout: Path) -> list[str]:
    """Return a command for a Python that imports swimnomad from `checkout`."""
    path = os.pathsep.join(filter(None, (str(checkout), os.environ.get("PYTHONPATH"))))
    return ["env", f"PYTHONPATH={path}", sys.executable, "-P"]


def together(labels: list[str], jobs: Mapping[str, Callable[[], list[float]]]) -> Rows:
    """Run one job per column concurrently. Each returns one figure per label."""
    with ThreadPoolExecutor(len(jobs)) as pool:
        futures = {column: pool.submit(job) for column, job in jobs.items()}
    for row, label in enumerate(labels):
        yield label, {column: future.result()[row] for column, future in futures.items()}


def quiet(checkouts: Checkouts) -> Rows:
    """Simulate converged SWIM nodes without faults, excluding the time to build them."""

    def rate(checkout: Path, size: int) -> list[float]:
        command = [*python_in(checkout), "-c", QUIET, str(size), str(60_000 // size)]
        return [float(subprocess.check_output(command))]

    for size in (1000, 300, 100):
        jobs = {name: partial(rate, path, size) for name, path in checkouts.items()}
        yield from together([f"{size:,} quiet members, member-s per CPU s"], jobs)


def scenarios(checkouts: Checkouts) -> Rows:
    """Run each scenario with `swimnomad run`, including the program's start."""

    def cpu_seconds(checkout: Path, file: Path) -> list[float]:
        command = [*python_in(checkout), "-m", "swimnomad", "run", str(file)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            _, status, usage = os.wait4(process.pid, 0)
        if status:
            raise subprocess.CalledProcessError(os.waitstatus_to_exitcode(status), command)
        return [usage.ru_utime + usage.ru_stime]

    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory) / "bench.yaml"
        for label, text in SCENARIOS.items():
            lines = [*map(str.strip, text.splitlines()), "expect: [converged]\n"]
            file.write_text("\n".join(lines))
            jobs = {name: partial(cpu_seconds, path, file) for name, path in checkouts.items()}
            yield from together([f"{label}, CPU s"], jobs)


def embedded(checkouts: Checkouts) -> Rows:
    """Run `bench embedded`; the peer is kinship."""

    def measure(checkout: Path, library: str) -> list[float]:
        command = [*python_in(checkout), str(ROOT / "bench" / "embedded.py"), "--only", library]
        figures = json.loads(subprocess.check_output(command))
        return [figures["idle_cpu"], figures["join_cpu"]]

    jobs = {name: partial(measure, path, "swimnomad") for name, path in checkouts.items()}
    if importlib.util.find_spec("kinship"):
        jobs[PEER] = partial(measure, ROOT, "kinship")
    else:
        print("kinship is not installed; run `pip install kinship` to compare with it")
    labels = ["100 embedded members, idle, % of a core", "the same, CPU s until converged"]
    yield from together(labels, jobs)


def idle_agents(checkouts: Checkouts) -> Rows:
    """Join agent processes and leave them idle; the peer is Serf."""

    def measure(kind: agents.Kind, block: int) -> list[float]:
        with agents.running(kind, AGENTS, block) as pool:
            agents.measure_join(kind, pool)
            return list(agents.measure_idle(pool, AGENT_IDLE_SECONDS))

    def command(checkout: Path, host: str, node: str) -> list[str]:
        return [*python_in(checkout), *agents.SWIMNOMAD.command(host, node)[1:]]

    kinds = {
        name: replace(agents.SWIMNOMAD, command=partial(command, path))
        for name, path in checkouts.items()
    }
    if shutil.which("serf"):
        kinds[PEER] = agents.SERF
    else:
        print("serf is not on PATH; install it to compare with it")
    blocks = enumerate(kinds.items(), 32 + os.getpid() % 64)
    jobs = {name: partial(measure, kind, block) for block, (name, kind) in blocks}
    yield from together([f"one of {AGENTS} agents, idle, % of a core", "the same, MB"], jobs)


GROUPS = {"quiet": quiet, "scenarios": scenarios, "embedded": embedded, "agents": idle_agents}


def export(commit: str, directory: Path) -> bool:
    """Write a commit into `directory` and build it. Return whether git has that commit."""
    command = ["git", "archive", "--end-of-options", commit]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        print(f"cannot compare with {commit}: {archive.stderr.decode().strip()}")
        return False
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=directory, check=True)
    if (script := directory / "scripts" / "compile_core.py").exists():
        subprocess.run([sys.executable, script], check=True)
    _install_outdated_dependencies(directory)
    return True


def _install_outdated_dependencies(checkout: Path) -> None:
    """Put those dependencies into a checkout whose installed version is too new for it."""
    project = tomllib.loads((checkout / "pyproject.toml").read_text())["project"]
    required = map(Requirement, project["dependencies"])
    applying = (one for one in required if one.marker is None or one.marker.evaluate())
    if outdated := [str(one) for one in applying if version(one.name) not in one.specifier]:
        install = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--target"]
        subprocess.run([*install, str(checkout), *outdated], check=True)


def main() -> None:
    """Print each row as soon as it is measured."""
    parser = argparse.ArgumentParser(prog="python -m bench speed")
    parser.add_argument("--against", default=BASELINE, metavar="COMMIT", help="the baseline")
    parser.add_argument("--compiled", type=Path, metavar="DIR", help="a compiled copy")
    parser.add_argument("--only", nargs="+", choices=GROUPS, default=GROUPS)
    given = parser.parse_args()
    checkouts = {"this": ROOT}
    if given.compiled:
        if not (given.compiled / "swimnomad").is_dir():
            parser.error(f"{given.compiled} does not contain swimnomad")
        checkouts["compiled"] = given.compiled.resolve()
    with tempfile.TemporaryDirectory() as directory:
        if export(given.against, Path(directory)):
            checkouts[given.against] = Path(directory)
        for checkout in checkouts.values():  # Or the first row would include this.
            command = [sys.executable, "-m", "compileall", "-q", str(checkout / "swimnomad")]
            subprocess.run(command, check=True)
        columns = [*checkouts, PEER]
        print(f"{'':56}", *(f"{column:>9}" for column in columns))
        for group in given.only:
            for label, figures in GROUPS[group](checkouts):
                cells = (_cell(figures.get(column)) for column in columns)
                print(f"{label:56}", *(f"{cell:>9}" for cell in cells), flush=True)


def _cell(figure: float | None) -> str:
    return "" if figure is None else f"{float(f'{figure:.3g}'):,g}"


if __name__ == "__main__":
    main()
