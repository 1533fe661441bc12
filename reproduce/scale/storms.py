"""Compares storms on the model with the same scenarios on the exact simulator.

Two means agree if they are within 15% of the simulator's, or within three standard errors of their
difference. The simulator's runs are slow and few, so the error comes from the spread of both sides.
"""

import json
import math
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from statistics import fmean, pstdev
from typing import NamedTuple

from swimnomad.scenario.facts.queues import QUEUE_NAMES
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

FILE = Path(__file__).with_name("storms.json")
TOLERANCE = 0.15
STANDARD_ERRORS = 3
MODEL_SEEDS = 20
Figures = Mapping[str, float]

_CONSUL = "product: consul, start: converged"
STORMS = {
    "start": (_CONSUL, "{at: 1s, start: TENTH}"),
    "leave": (_CONSUL, "{at: 1s, leave: random TENTH}"),
    "leave, safe rules": ("profile: lan, start: converged", "{at: 1s, leave: random TENTH}"),
    "restart": (_CONSUL, "{at: 1s, leave: random TENTH, id: it}, {after: 5s, restart: of it}"),
    "restart, safe rules": (
        "profile: lan, start: converged",
        "{at: 1s, leave: random TENTH, id: it}, {after: 5s, restart: {target: of it, data: empty}}",
    ),
    "replace": (_CONSUL, "{at: 1s, replace: {target: random TENTH, how: leave}}"),
    "kill for 25 s": (_CONSUL, "{at: 1s, kill: {target: random TENTH, for: 25s}}"),
    "churn": (_CONSUL, "{at: 1s, churn: {how: leave, every: 1s, down: 2s, for: 15s}}"),
    "event": (_CONSUL, "{at: 1s, repeat: {times: 100, every: 10ms, steps: [event: BURST]}}"),
    "background": (
        _CONSUL,
        "{at: 1s, leave: random TENTH, background: true}, {at: 2s, start: TENTH}",
    ),
    "start: empty": ("product: consul", ""),
}
"""The cluster and the steps of each storm. `TENTH` stands for a tenth of the members."""


class Case(NamedTuple):
    """A storm at one size, and the number of its runs on the exact simulator."""

    storm: str
    members: int
    seeds: int

    @property
    def key(self) -> str:
        """Its name among the stored figures."""
        return f"{self.members}/{self.storm}"


CASES = (
    # The peak of the intents varies widely if leaves and joins overlap.
    *(Case(storm, 200, 12 if storm == "background" else 4) for storm in STORMS),
    *(Case(storm, 600, 2) for storm in ("start", "leave", "restart", "replace")),
    Case("leave", 2000, 1),
)


def figures_of(case: Case, on: str, seed: int) -> Figures:
    """Run a case until its queues have drained, and return the figures that are compared."""
    cluster, steps = STORMS[case.storm]
    steps = steps.replace("TENTH", str(case.members // 10))
    steps = steps.replace("BURST", f"{{name: deploy, payload: {'x' * 100}, target: node-1}}")
    seconds = 90 if case.storm == "start: empty" or case.members == 600 else 45
    seconds += 60 * (case.members == 600 and case.storm != "leave")
    text = f"cluster: {{nodes: {case.members}, {cluster}}}\nsteps: [{steps}]\nduration: {seconds}s"
    result = run_scenario(load_text(text, on), seed, RunOptions(on=on, has_journal=False))
    # What has not happened by the end of the run counts as happening then.
    figures = {
        "convergence (s)": seconds if result.convergence_s is None else result.convergence_s,
        "packets per member": (result.messages or 0) / case.members,
        "leaves taken for crashes": result.leave_failure_events,
        "events lost": result.events_lost or 0,
    }
    for name in QUEUE_NAMES:
        queue = getattr(result.queues, name)
        if queue.peak is None:  # The product has no such queue.
            continue
        figures[f"{name}: peak"] = queue.peak
        figures[f"{name}: drained (s)"] = seconds if queue.drained_s is None else queue.drained_s
    return {name: round(value, 3) for name, value in figures.items()}


def read_stored(path: Path = FILE) -> dict[str, list[Figures]]:
    """Return the exact simulator's figures for each case, by seed."""
    stored: dict[str, list[Figures]] = json.loads(path.read_text()) if path.exists() else {}
    return stored


def complete(cases: Sequence[Case] = CASES, path: Path = FILE) -> None:
    """Do the exact runs that are missing, and store each one."""
    stored = read_stored(path)
    for case in cases:
        runs = stored.setdefault(case.key, [])
        while len(runs) < case.seeds:
            print(f"exact: {case.key}, seed {len(runs) + 1}", file=sys.stderr)
            runs.append(figures_of(case, "sim", len(runs) + 1))
            lines = (f'"{key}":{json.dumps(its)}' for key, its in stored.items())
            path.write_text("{\n" + ",\n".join(lines) + "\n}\n")


class Row(NamedTuple):
    """The values of one figure on both sides."""

    figure: str
    exact: list[float]
    model: list[float]

    @property
    def agreement(self) -> str:
        """The first criterion by which the means agree; empty if they differ."""
        difference = abs(fmean(self.model) - fmean(self.exact))
        if difference <= TOLERANCE * fmean(self.exact):
            return f"{TOLERANCE:.0%}"
        spread = max(pstdev(self.exact), pstdev(self.model))
        error = spread * math.sqrt(1 / len(self.exact) + 1 / len(self.model))
        return "sampling error" if difference <= STANDARD_ERRORS * error else ""


def rows_of(case: Case, exact: Sequence[Figures], seeds: int = MODEL_SEEDS) -> list[Row]:
    """Run a case on the model, and return the figures that are not 0 on both sides."""
    model = [figures_of(case, "model", seed) for seed in range(1, seeds + 1)]
    rows = (
        Row(name, [run[name] for run in exact], [run[name] for run in model]) for name in model[0]
    )
    return [row for row in rows if any(row.exact) or any(row.model)]


def storm_lines() -> Iterator[str]:
    """Yield the Markdown table of all cases that have stored runs."""
    stored = read_stored()
    tables = {case: rows_of(case, stored[case.key]) for case in CASES if stored.get(case.key)}
    verdicts = [row.agreement for rows in tables.values() for row in rows]
    close, noisy = verdicts.count(f"{TOLERANCE:.0%}"), verdicts.count("sampling error")
    yield (
        f"Of {len(verdicts)} figures, {close} agree within {TOLERANCE:.0%}, and {noisy} within"
        " their sampling error."
    )
    yield ""
    yield "| Storm | Figure | Simulator | Model | Agreement |"
    yield "|---|---|---|---|---|"
    for case, rows in tables.items():
        title = f"{case.storm}; {case.members:,} members"
        for row in rows:
            means = (f"{float(f'{fmean(side):.3g}'):,g}" for side in (row.exact, row.model))
            cells = title, row.figure, *means, row.agreement or "**differs**"
            yield f"| {' | '.join(cells)} |"
            title = ""
