"""CPU time and memory of gossip storms on the model, beside what could answer the same question.

    python -m bench storms                           # about an hour
    python -m bench storms --only churn million
    python -m bench storms --against ../other        # a checkout or a commit, instead of 0.10.0
    python -m bench storms --fraction 0.05           # a quick trial with fewer nodes

Each figure is for the whole command, with the compiled loops in the cache. The programs run one
after the other. The rows with memberlist need Go. The estimate is the one that `run` and `sweep`
print before many runs. It omits the start of Python, and should be right within a factor of 3.
"""

import argparse
import math
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec

from bench.speed import BASELINE, ROOT, export, python_in
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.forecast import run_cost
from tests.interop.oracle.runs import (
    GO_VARIABLES,
    Experiment,
    Fault,
    Updates,
    build_oracle,
    scenario_of,
    updates_file,
)
from tests.interop.oracle.storms import WITHOUT_NETWORK, storms

SERF_STORMS = ("leave", "start", "kill", "partition", "pause")
FLOOR_SECONDS = 60
"""The simulated seconds of `bench.packet_floor`."""

Comparison = Literal["baseline", "sim", "memberlist", "floor", "tenfold"]
"""The baseline's model, the exact simulator, Go's memberlist, `bench.packet_floor`, or the same
simulator with ten times as much churn."""


class Storm(NamedTuple):
    """A scenario, and what its cost is compared with."""

    label: str
    nodes: int
    text: str
    """The scenario file."""
    comparisons: tuple[Comparison, ...] = ("baseline",)
    on: str = "model"
    tenfold: str = ""
    """The file with ten times as much churn."""
    experiment: Experiment | None = None
    """The same storm for Go's memberlist."""
    limit: str = ""
    """The argument of `sweep --limit`, if that search is measured instead of one run."""


def _file(cluster: str, *lines: str, start: str = "converged") -> str:
    return "\n".join([f"cluster: {{{cluster}, start: {start}}}", *lines, ""])


def _crash(nodes: int) -> Storm:
    text = _file(
        f"profile: lan, nodes: {nodes}",
        "steps: [{at: 2s, kill: random 10%}]",
        "duration: 60s",
        "expect: [{converged: true, within: 2m}]",
    )
    return Storm(f"10% of {nodes:,} crash", nodes, text)


def _beside_go(label: str, experiment: Experiment, on: str) -> Storm:
    text = to_yaml(scenario_of(experiment))  # type: ignore[no-untyped-call]
    return Storm(label, experiment.members, text, ("memberlist",), on, experiment=experiment)


def _upstream_crash(nodes: int, on: str = "model", every: int = 10) -> Storm:
    killed = tuple(range(min(every, nodes), nodes + 1, every))
    experiment = Experiment(nodes, 60, (Fault("kill", killed, 2),))
    return _beside_go(f"{len(killed)} of {nodes:,} crash, on {on}", experiment, on)


def _serf_storm(name: str, nodes: int) -> Storm:
    title, experiment = storms(nodes)[name]  # type: ignore[no-untyped-call]
    return _beside_go(f"{nodes:,}: {title}", experiment, "model")


def _updates(nodes: int) -> Storm:
    """Return the five minutes of load in `examples/load/updates.yaml`."""
    experiment = Experiment(nodes, 300, (), updates=Updates(50, 300, 300, 200, 1_000_000))
    text = updates_file(experiment)  # type: ignore[no-untyped-call]
    label = f"15,000 updates among {nodes:,}"
    return Storm(label, nodes, text, ("memberlist",), experiment=experiment)


def _thirds(nodes: int) -> str:
    first, second, third = ((nodes + rest) // 3 for rest in (2, 1, 0))
    return f"zones: {{az-a: {first}, az-b: {second}, az-c: {third}}}"


def _ring_rollout(nodes: int) -> Storm:
    """Return ten minutes in which one zone restarts, with the settings of Mimir's Helm chart."""
    settings = (
        "rejoin_interval: 60s, compression_enabled: false, num_tokens: 512, "
        "unregister_on_shutdown: false, zone_awareness_enabled: true"
    )
    restart = "[{leave: each}, {after: 30s, restart: each}]"
    rolling = f"target: az-a, batch: {max(nodes // 20, 1)}, wait: 30s, steps: {restart}"
    text = _file(
        f"product: mimir, {_thirds(nodes)}, overrides: {{{settings}}}",
        f"steps: [{{at: 5s, rolling: {{{rolling}}}}}]",
        "duration: 10m",
        "expect: [ring-quorum]",
    )
    return Storm(f"a rollout among {nodes:,} Mimir members", nodes, text)


def _zone_rollout(nodes: int) -> Storm:
    """Return a rollout of all zones with Mimir's own heartbeats, which are the most frequent."""
    settings = "num_tokens: 512, unregister_on_shutdown: false, zone_awareness_enabled: true"
    text = _file(
        f"product: mimir, {_thirds(nodes)}, replay-time: 30s, overrides: {{{settings}}}",
        "steps: [rollout: {by-zone: true, batch: 50, how: leave, ready: ring}]",
        "expect: [ring-quorum]",
    )
    return Storm(f"a rollout by zones among {nodes:,} Mimir members", nodes, text, ())


def _fleet_limit(nodes: int) -> Storm:
    text = (ROOT / "examples" / "fleet" / "fleet.yaml").read_text()
    text = re.sub(r"zones: \{.*\}", _thirds(nodes), text)
    text = text.replace("nodes: 300", f"nodes: {math.ceil(300 * nodes / 8000)}")
    label = f"the limit of replacements among {nodes:,}"
    return Storm(label, nodes, text, (), limit="steps[0].replace.rate=0.1..10")


def _leave(nodes: int, comparison: Comparison) -> Storm:
    text = _file(
        f"product: consul, nodes: {nodes}", "steps: [{at: 1s, leave: random 10%}]", "duration: 1m"
    )
    return Storm(f"10% of {nodes:,} leave", nodes, text, (comparison,))


def _join(nodes: int) -> Storm:
    text = _file(
        f"profile: lan, nodes: {nodes}", "duration: 20m", "expect: [converged]", start="empty"
    )
    return Storm(f"{nodes:,} join and their queues drain", nodes, text)


def _one_crash(nodes: int) -> Storm:
    text = _file(
        f"profile: lan, nodes: {nodes}",
        "steps: [{kill: random, id: crash}]",
        "expect: [{detected: true, within: 60s, of: crash}, {false-positives: 0, always: true}]",
    )
    return Storm(f"1 of {nodes:,} crashes", nodes, text)


def _churn_file(nodes: int, seconds: int, rest: int, *, spared: int = 0, every: int = 50) -> str:
    """Return a file in which a node restarts gracefully at intervals of `every` milliseconds."""
    layout = f"zones: {{fixed: {spared}, spot: {nodes - spared}}}" if spared else f"nodes: {nodes}"
    churn = f"target: {'spot' if spared else repr('*')}, every: {every}ms, down: 2s, how: leave"
    return _file(
        f"product: consul, {layout}",
        f"steps: [{{at: 1s, churn: {{{churn}, for: {seconds}s}}}}]",
        f"duration: {seconds + rest}s",
    )


def _churn(nodes: int) -> Storm:
    text, tenfold = (_churn_file(nodes, 150 * n, 50 * n, spared=10) for n in (1, 10))
    label = f"3,000 restarts among {nodes:,}"
    return Storm(label, nodes, text, ("baseline", "tenfold"), tenfold=tenfold)


def _churn_on_sim(nodes: int) -> Storm:
    text, tenfold = (_churn_file(nodes, 60 * n, 20 * n, spared=10, every=200) for n in (1, 10))
    return Storm(f"300 restarts among {nodes:,}, on sim", nodes, text, ("tenfold",), "sim", tenfold)


def _large_churn(nodes: int) -> Storm:
    return Storm(f"1,200 restarts among {nodes:,}", nodes, _churn_file(nodes, 60, 60))


def _zone_cut(nodes: int, *comparisons: Comparison) -> Storm:
    text = _file(
        f"product: consul, {_thirds(nodes)}",
        "steps: [{at: 5s, partition: {side: az-c, for: 2m}}]",
        "expect: [{converged: true, within: 30m}]",
    )
    return Storm(f"a third of {nodes:,} is partitioned", nodes, text, comparisons)


STORMS: dict[str, tuple[int, Callable[[int], Storm]]] = {
    "crash": (2000, _crash),
    "scale-in": (2000, lambda nodes: _leave(nodes, "sim")),
    "memberlist": (1000, _upstream_crash),
    "sim-one": (100, partial(_upstream_crash, on="sim", every=100)),
    **{f"sim-{size}": (size, partial(_upstream_crash, on="sim")) for size in (100, 300, 1000)},
    **{f"serf-{name}": (500, partial(_serf_storm, name)) for name in SERF_STORMS},
    # For more members, the queues of Go would not fit in its memory limit.
    "updates": (300, _updates),
    "ring-rollout": (1000, _ring_rollout),
    "zone-rollout": (210, _zone_rollout),
    "fleet-limit": (8000, _fleet_limit),
    "leave": (10_000, lambda nodes: _leave(nodes, "baseline")),
    "join": (5000, _join),
    "million": (1_000_000, _one_crash),
    "churn": (400, _churn),
    "churn-sim": (50, _churn_on_sim),
    "churn-20000": (20_000, _large_churn),
    "zone-cut-3600": (3600, lambda nodes: _zone_cut(nodes, "baseline", "floor")),
    # The baseline would need over 4 GB of memory.
    "zone-cut-8000": (8000, lambda nodes: _zone_cut(nodes, "floor")),
}
"""The size of each storm, and the function that returns it at some size."""
NODES_MIN = 20
FIRST_USE = _file("nodes: 10", "duration: 1s")


class Cost(NamedTuple):
    """What one command used. `packets` includes TCP connections, and is 0 if unknown."""

    seconds: float
    megabytes: float
    packets: int = 0

    def __str__(self) -> str:
        return f"{self.seconds:7.1f} s {self.megabytes:6,.0f} MB"


def cost_of(command: Sequence[str | Path], **variables: str) -> Cost:
    """Run a command with further environment variables, and return its CPU time and peak memory.

    Raises:
        CalledProcessError: If it fails.
    """
    environment = os.environ | variables
    with (
        tempfile.TemporaryFile() as log,
        subprocess.Popen(command, stdout=log, stderr=log, env=environment) as child,
    ):
        _, status, usage = os.wait4(child.pid, 0)
        if status:
            log.seek(0)
            code = os.waitstatus_to_exitcode(status)
            raise subprocess.CalledProcessError(code, command, log.read().decode())
    return Cost(usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6)


class Bench:
    """Measures storms, with its files and its cache of compiled loops in a directory."""

    def __init__(self, directory: Path, against: str) -> None:
        self._directory, self._against = directory, against
        self._baseline: Path | None = None

    def run(self, text: str, on: str = "model", checkout: Path = ROOT) -> Cost:
        """Measure `swimnomad run`."""
        file, result = self._directory / "storm.yaml", self._directory / "result.json"
        file.write_text(text)
        result.unlink(missing_ok=True)
        words = ["-m", "swimnomad", "run", str(file), "--on", on, "--json", str(result)]
        words += ["--no-hash"] if on == "sim" and checkout == ROOT else []
        cache = self._directory / "cache"
        cost = cost_of([*python_in(checkout), *words], NUMBA_CACHE_DIR=str(cache))
        return cost._replace(packets=msgspec.json.decode(result.read_bytes())["messages"] or 0)

    def search(self, storm: Storm) -> Cost:
        """Measure `swimnomad sweep --limit` in one process, with no run in its cache."""
        file = self._directory / "storm.yaml"
        file.write_text(storm.text)
        words = ["-m", "swimnomad", "sweep", str(file), "--on", storm.on, "--limit", storm.limit]
        words += ["--jobs", "1", "--cache-dir", tempfile.mkdtemp(dir=self._directory)]
        return cost_of([*python_in(ROOT), *words], NUMBA_CACHE_DIR=str(self._directory / "cache"))

    def prepare(self, checkout: Path, on: str = "model") -> Cost:
        """Compile the bytecode of a checkout, and return the cost of its first run."""
        command = [sys.executable, "-m", "compileall", "-q", str(checkout / "swimnomad")]
        subprocess.run(command, check=True)
        return self.run(FIRST_USE, on, checkout)

    def compare(self, storm: Storm, own: Cost, comparison: Comparison) -> str:
        """Measure what a storm is compared with, and return a line about it."""
        if comparison == "floor":
            return _floor_line(storm.nodes, own)
        if comparison == "tenfold":
            label, other = "ten times as much churn", self.run(storm.tenfold, storm.on)
        elif comparison == "sim":
            label, other = "on sim", self.run(storm.text, "sim")
        elif comparison == "memberlist":
            if not shutil.which("go"):
                return "  memberlist needs Go"
            label, other = "Go in virtual time", self._run_memberlist(storm.experiment)
        elif checkout := self._baseline_checkout():
            label, other = self._against, self.run(storm.text, storm.on, checkout)
        else:
            return f"  {self._against} is not available"
        return f"  {label:38}{other}   {other.seconds / own.seconds:.3g} times as long"

    def _baseline_checkout(self) -> Path | None:
        if self._baseline is None:
            checkout = Path(self._against).resolve()
            if not (checkout / "swimnomad").is_dir():
                checkout = self._directory / "baseline"
                checkout.mkdir(exist_ok=True)
                if not export(self._against, checkout):
                    return None
            self.prepare(checkout)
            self._baseline = checkout
        return self._baseline

    def _run_memberlist(self, experiment: Experiment | None) -> Cost:
        options = [f"-experiment={msgspec.json.encode(experiment).decode()}", "-runs=1"]
        options += [f"-output={self._directory / 'runs'}", "-test.timeout=30m"]
        program = build_oracle(self._directory)  # type: ignore[no-untyped-call]
        return cost_of([*WITHOUT_NETWORK, program, *options], **GO_VARIABLES)


def _floor_line(nodes: int, own: Cost) -> str:
    # In a new process, because a command's peak memory starts at that of its parent.
    words = ["-m", "bench.packet_floor", str(nodes), str(FLOOR_SECONDS)]
    output = subprocess.check_output([*python_in(ROOT), *words], text=True)
    floor, each = float(output.split()[0]), own.seconds / own.packets * 1e6
    return f"  {each:.3g} µs per packet, {each / floor:.3g} times the floor of {floor:.3g} µs"


def print_storm(bench: Bench, storm: Storm) -> None:
    """Print each line as soon as it is measured."""
    if storm.limit:
        print(f"{storm.label:40}{bench.search(storm)}", flush=True)
        return
    own = bench.run(storm.text, storm.on)
    estimate = run_cost(load_text(storm.text, storm.on), storm.on)
    print(f"{storm.label:40}{own}   estimate: {estimate:.3g} s", flush=True)
    for comparison in storm.comparisons:
        print(bench.compare(storm, own, comparison), flush=True)


def main() -> int:
    """Measure the storms, and continue after one that fails. Return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench storms")
    parser.add_argument("--only", nargs="+", choices=STORMS, default=STORMS)
    parser.add_argument("--against", default=BASELINE, help="Commit or directory of the baseline.")
    parser.add_argument("--fraction", type=float, default=1.0, help="Factor for the cluster sizes.")
    options, status = parser.parse_args(), 0
    with tempfile.TemporaryDirectory() as directory:
        bench = Bench(Path(directory), options.against)
        print(f"{'the first use, which compiles':40}{bench.prepare(ROOT)}", flush=True)
        for name in options.only:
            nodes, storm_at = STORMS[name]
            try:
                print_storm(bench, storm_at(max(round(nodes * options.fraction), NODES_MIN)))
            except subprocess.CalledProcessError as error:
                print(f"{name}: a run exited with {error.returncode}\n{error.output}", flush=True)
                status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
