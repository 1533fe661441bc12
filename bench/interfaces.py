"""CPU time of whole commands through each interface, beside an earlier commit.

    python -m bench interfaces                  # about five minutes
    python -m bench interfaces --only growth policies

Each figure is the least of several runs. The two programs take turns, so that a change in the
machine's speed affects both.
"""

import argparse
import json
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from textwrap import dedent
from time import perf_counter

from bench.speed import BASELINE, ROOT, export, python_in
from bench.storms import Bench, cost_of

FILES = {
    "100 quiet Consul nodes, 10 min": """
        cluster: {product: consul, nodes: 100, start: converged}
        steps: [{at: 2s, kill: random}]
        duration: 10m
    """,
    "30 of 300 Consul nodes crash": """
        cluster: {product: consul, nodes: 300, start: converged}
        steps: [{at: 2s, kill: random 10%}]
        duration: 60s
    """,
    "a ring of 40 Mimir nodes, 3 min": """
        cluster: {product: mimir, nodes: 40, start: converged}
        steps: [{at: 2s, kill: random}]
        duration: 3m
    """,
    "600 updates among 60 nodes": """
        cluster: {product: memberlist, nodes: 60, start: converged}
        steps: [broadcast: {rate: 10, size: 200B, for: 60s}]
    """,
    "2,400 writes to 5 Nomad servers": """
        cluster: {product: nomad, nodes: 5, servers: 5, start: ready}
        steps: [{write: {rate: 20, for: 2m}}, {after: 30s, kill: leader}]
    """,
}
TINY = "{cluster: {product: consul, nodes: 10, start: converged}, steps: [{at: 2s, kill: random}]}"
SEARCH = """
    cluster: {product: memberlist, zones: {a: 134, b: 133, c: 133}, metadata: 256B, state: 500kB,
              start: converged}
    network:
      latency: 0.3ms
      links: [{between: [a, b], latency: 1ms}, {between: [a, c], latency: 1ms},
              {between: [b, c], latency: 1ms}]
    steps: [broadcast: {rate: 20, size: 200B, for: 30s}]
    expect: [{delivered: 99%, within: 3s}]
    duration: 35s
"""
LARGE_STATE = """
    cluster: {product: memberlist, nodes: 20, metadata: 200B, state: 1MB, start: converged}
    steps: [broadcast: {rate: 50, size: 300B, for: 30s}]
"""
POLICIES = """
from swimnomad import Policy

class Suspect(Policy):
    def should_suspect(self, node, target):
        return True

class Timeout(Policy):
    def probe_timeout(self, node, target):
        return 0.5

class Probe(Policy):
    def probe_target(self, node, candidates):
        return candidates.sample(1)[0]

class Gossip(Policy):
    def gossip_targets(self, node, candidates, count):
        return candidates.sample(count)

class Listen(Policy):
    def on_message(self, node, sender, kind):
        pass
"""
"""Policies that each override one method, with about the usual answer."""
RUN_FILE = "import sys, swimnomad; swimnomad.run_file(sys.argv[1])"

type Command = tuple[Path, Sequence[str]]
"""A checkout, and the arguments of Python."""


class Timer:
    """Runs commands, with their files and their cache of compiled loops in a directory."""

    def __init__(self, directory: Path, baseline: Path, rounds: int) -> None:
        self.directory, self.baseline, self._rounds = directory, baseline, rounds
        self._files = 0

    def file(self, text: str) -> str:
        """Write a scenario, and return its path."""
        self._files += 1
        (path := self.directory / f"{self._files}.yaml").write_text(text)
        return str(path)

    def once(self, checkout: Path, words: Sequence[str]) -> float:
        """Return the CPU time of one command."""
        cache = str(self.directory / "cache")
        return cost_of([*python_in(checkout), *words], NUMBA_CACHE_DIR=cache).seconds

    def least(self, *commands: Command) -> list[float]:
        """Return the least CPU time of each command."""
        rounds = [[self.once(*command) for command in commands] for _ in range(self._rounds)]
        return [min(times) for times in zip(*rounds, strict=True)]

    def against_baseline(self, label: str, *words: str) -> str:
        """Return the row of a command that both programs have."""
        own, other = self.least((ROOT, words), (self.baseline, words))
        return _compared(label, own, other)


def _compared(label: str, own: float, other: float) -> str:
    return f"{label:56}{own:6.2f} s, {other / own:.2f} times as fast as {other:.2f} s"


def _run(file: str, *options: str) -> list[str]:
    return ["-m", "swimnomad", "run", file, *options]


def files(timer: Timer) -> Iterator[str]:
    """Run five scenarios from the command line, and from a script."""
    for label, text in FILES.items():
        file = timer.file(text)
        as_json, script = _run(file, "--json", "-"), ["-c", RUN_FILE, file]
        yield timer.against_baseline(f"{label}: run", *_run(file))
        commands = (ROOT, as_json), (ROOT, [*as_json, "--no-hash"]), (timer.baseline, as_json)
        own, unhashed, other = timer.least(*commands)
        yield _compared("  --json", own, other)
        yield _compared("  --json --no-hash", unhashed, other)
        yield timer.against_baseline("  run_file", *script)


def model(timer: Timer) -> Iterator[str]:
    """Start the model for a run that takes no time, and search for a limit on one and two cores."""
    yield timer.against_baseline("10 nodes on the model", *_run(timer.file(TINY), "--on", "model"))
    search = ["-m", "swimnomad", "sweep", timer.file(SEARCH)]
    search += ["--limit", "steps[0].broadcast.rate=10..200"]
    for jobs in "12":
        cache, start = tempfile.mkdtemp(dir=timer.directory), perf_counter()
        cpu = timer.once(ROOT, [*search, "--jobs", jobs, "--cache-dir", cache])
        label = f"the limit of updates among 400, --jobs {jobs}"
        yield f"{label:56}{cpu:6.2f} s, and {perf_counter() - start:.2f} s of wall time"


def _many(step: dict[str, object], check: dict[str, object] | None, count: int) -> str:
    steps = [{**step, "id": f"s{number}"} for number in range(count)]
    checks = [{**check, "of": step["id"]} for step in steps] if check else []
    cluster = {"product": "memberlist", "nodes": 5, "start": "converged"}
    return json.dumps({"cluster": cluster, "steps": steps, "expect": checks})


def growth(timer: Timer) -> Iterator[str]:
    """Run ten times as many steps, without the time that the program needs to start."""
    stream: dict[str, object] = {"after": "1s", "broadcast": {"rate": 2, "for": "1s"}}
    pause: dict[str, object] = {"after": "2s", "pause": {"target": "node-2", "for": "0.3s"}}
    cases: dict[str, tuple[dict[str, object], dict[str, object] | None]] = {
        "streams": (stream, None),
        "streams with a check each": (stream, {"delivered": "10%", "within": "3s"}),
        "pauses with a check each": (pause, {"converged": True, "within": "20s"}),
    }
    for label, case in cases.items():
        commands = ((ROOT, _run(timer.file(_many(*case, count)))) for count in (1, 181, 1801))
        start, few, many = timer.least(*commands)
        ratio = (many - start) / (few - start)
        yield f"{f'1,800 {label}':56}{many:6.2f} s, {ratio:.1f} times as long as 180"


def policies(timer: Timer) -> Iterator[str]:
    """Run a quiet pool and a storm with each policy, and without one."""
    (timer.directory / "rules.py").write_text(POLICIES)
    names = ["suspect", "timeout", "probe", "gossip", "listen"]
    for label, text in list(FILES.items())[:2]:
        plain = _run(timer.file(f"{dedent(text)}modules: [rules.py]"), "--allow-commands")
        chosen = ([*plain, "--set", f"cluster.policy={name}"] for name in names)
        usual, *others = timer.least(*((ROOT, words) for words in (plain, *chosen)))
        for name, seconds in zip(names, others, strict=True):
            yield f"{f'{label}: {name}':56}{seconds:6.2f} s, {seconds / usual:.2f} times as long"


def journal(timer: Timer) -> Iterator[str]:
    """Write the report of a pool whose application has a large state."""
    report = timer.directory / "report"
    cpu = timer.once(ROOT, _run(timer.file(LARGE_STATE), "--report", str(report)))
    size = sum(path.stat().st_size for path in report.glob("*journal*")) / 1e6
    yield f"{'a report of 1,500 updates among 20':56}{cpu:6.2f} s, with a journal of {size:.1f} MB"


GROUPS: dict[str, Callable[[Timer], Iterator[str]]] = {
    group.__name__: group for group in (files, model, growth, policies, journal)
}


def main() -> int:
    """Print each row as soon as it is measured, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench interfaces")
    parser.add_argument("--only", nargs="+", choices=GROUPS, default=GROUPS)
    parser.add_argument("--against", default=BASELINE, metavar="COMMIT", help="The baseline.")
    parser.add_argument("--rounds", type=int, default=3, help="Runs of each command.")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        (baseline := Path(name, "baseline")).mkdir()
        if not export(options.against, baseline):
            return 1
        for checkout in (ROOT, baseline):
            Bench(Path(name), options.against).prepare(
                checkout, on="model" if "model" in options.only else "sim"
            )
        timer = Timer(Path(name), baseline, options.rounds)
        for group in options.only:
            for row in GROUPS[group](timer):
                print(row, flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
