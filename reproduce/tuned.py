"""Evaluate tuned settings and write the results to docs/how-to/tuning.md.

For three networks it asks `tune` for settings, then runs these and those of the profile with seeds
that the search has not seen. Stalls come as the network has them: neither the long ones more often
than the short ones, nor any figure extrapolated. With --hosts real agents do the same once.
"""

from __future__ import annotations

import argparse
import math
import re
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

from swimnomad.base.names import Value
from swimnomad.scenario.files.loader import check_scenario
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.steps.nodes import KillStep
from swimnomad.tools.batch.compare import aged, standing
from swimnomad.tools.batch.many import Job
from swimnomad.tools.batch.statistics import nearest_rank
from swimnomad.tools.engines import Engine, open_engine
from swimnomad.tools.sweep.runs import run_all
from swimnomad.tools.sweep.store import RunStore, default_folder
from swimnomad.tools.tune.advice import Option, advice_of
from swimnomad.tools.tune.causes import FalsePositiveCause
from swimnomad.tools.tune.saving import demonstration
from swimnomad.tools.tune.search import Effort, SettingsSearch
from swimnomad.tools.tune.showing import settings_text
from swimnomad.tools.tune.targets import Targets, read_targets
from swimnomad.tools.tune.trials import Evidence, Purpose, Trials

PAGE = Path(__file__).resolve().parent.parent / "docs" / "how-to" / "tuning.md"
BEGIN, END = "<!-- tuned -->", "<!-- end -->"
SEEDS_FROM = 10_000_000_000
"""Far from those of any search with a small seed."""
STALLS = 150
CASES = {
    "data-centre": {"members": "50", "detect-within": "5s", "bandwidth": "1kB"},
    "three-regions": {"members": "30", "detect-within": "20s", "bandwidth": "1kB"},
    "stalling-mesh": {"members": "30", "detect-within": "40s", "false-verdicts": "1/month"},
}
"""The targets for each built-in network description."""
WITH_SERF = "data-centre"
"""Where real Serf agents run the profile's settings, too."""
SIM_RUNS = 40
"""Seeds of a scenario that real agents run."""
SEARCH_SECONDS = 900.0
"""For each network, at most. It should end before, or a second run would find something else."""
EFFORT = Effort(choices=24, finalists=3, rounds=5, trials=16)
FEWER = Effort(choices=8, finalists=2, rounds=3, trials=16)
"""Where the network stalls: each stall takes seconds to simulate."""
QUICK = Effort(choices=10, finalists=2, rounds=1, crash_runs=2, trials=2)


class Outcome(Value, frozen=True):
    """How settings did with fresh seeds."""

    network: str
    name: str
    option: Option
    evidence: Evidence
    stalls: int
    failures: int
    real: str


def main(arguments: Sequence[str]) -> int:
    """Run all cases, print the table, and write it into the page if that was asked for."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.tuned", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="small runs, to see that it works")
    parser.add_argument("--jobs", type=int, help="processes")
    parser.add_argument("--hosts", action="store_true", help="also on real agents; needs root")
    parser.add_argument("--write", action="store_true", help=f"renew the table in {PAGE.name}")
    parser.add_argument(
        "--keep",
        type=Path,
        default=default_folder(),
        help="where simulated runs are kept, so that none is done twice",
    )
    given = parser.parse_args(arguments)
    rows = [HEADING]
    with open_engine(given.jobs) as engine, RunStore(given.keep) as store:
        for network, wanted in CASES.items():
            targets = read_targets(None, {"network": network, **wanted})
            for one in outcomes(
                engine, store, network, targets, is_quick=given.quick, hosts=given.hosts
            ):
                rows.append(row(one))
                print(rows[-1], flush=True)
    table = "\n".join(rows)
    if given.write:
        page = PAGE.read_text(encoding="utf-8")
        pattern = re.compile(f"(?<={BEGIN}\n).*?(?={END})", re.DOTALL)
        PAGE.write_text(pattern.sub(lambda _: f"\n{table}\n\n", page), encoding="utf-8")
    return 0


def outcomes(
    engine: Engine,
    store: RunStore,
    network: str,
    targets: Targets,
    *,
    is_quick: bool,
    hosts: bool,
) -> Iterator[Outcome]:
    """The recommended settings and those of the profile, each with fresh seeds."""
    start = time.monotonic()
    search = SettingsSearch(
        targets,
        engine,
        store,
        effort=QUICK if is_quick else FEWER if targets.network.stalls else EFFORT,
        used=lambda: (time.monotonic() - start) / SEARCH_SECONDS,
    )
    search.run()
    advice = advice_of(search)
    assert advice is not None
    for option in advice.options:
        if not option.name.startswith(("recommended", "profile")):
            continue
        plan, evidence = Trials(targets, option.timings), Evidence()
        causes = [FalsePositiveCause("", 1 / spec.every, spec) for spec in targets.network.stalls]
        counts: list[tuple[Purpose | FalsePositiveCause, int]] = [("crashes", 40), ("quiet", 2)]
        counts += [(cause, STALLS) for cause in causes]
        for purpose, count in counts:
            seeds = range(SEEDS_FROM, SEEDS_FROM + (2 if is_quick else count))
            requests = [
                Job(plan.scenario(purpose, seed), seed, has_journal=False) for seed in seeds
            ]
            for _, result in sorted(run_all(engine, requests, store), key=lambda found: found[0]):
                evidence.add(purpose, result)
        episodes = [one for found in evidence.episodes.values() for one in found]
        failures = sum(one.happened for one in episodes)
        real = on_hosts(engine, store, targets, option) if hosts else "not run"
        if hosts and network == WITH_SERF and option.name.startswith("profile"):
            real += f". Serf: {on_hosts(engine, store, targets, option, is_serf=True)}"
        yield Outcome(network, option.name, option, evidence, len(episodes), failures, real)


def on_hosts(
    engine: Engine, store: RunStore, targets: Targets, option: Option, *, is_serf: bool = False
) -> str:
    """What one run on real agents measured, and what the simulator has for the same scenario.

    Real Serf agents know nothing but their profile. One agent is ours.
    """
    scenario = demonstration(option.name, targets, option.timings)
    if is_serf:
        names = tuple(scenario.cluster.node_regions)[1:]
        cluster = msgspec.structs.replace(scenario.cluster, overrides={})
        steps = tuple(
            msgspec.structs.replace(step, args=KillStep((name,)))
            if isinstance(step.args, KillStep)
            else step
            for name, step in zip(names, scenario.steps, strict=False)
        )
        scenario = msgspec.structs.replace(scenario, cluster=cluster, steps=steps)
    requests = [
        Job(aged(standing(scenario), seed), seed, has_journal=False)
        for seed in range(1, SIM_RUNS + 1)
    ]
    simulated = [time for _, result in run_all(engine, requests, store) for time in times(result)]
    if is_serf:
        cluster = msgspec.structs.replace(scenario.cluster, kind={"serf": names})
        scenario = msgspec.structs.replace(scenario, cluster=cluster)
    scenario = standing(scenario)
    check_scenario(scenario, "hosts")
    result = run_scenario(scenario, on="hosts")
    low, high = nearest_rank(simulated, 0.05), nearest_rank(simulated, 0.95)
    real = times(result)
    within = sum(low <= one <= high for one in real)
    return (
        f"{', '.join(f'{one:.1f} s' for one in real)}; {within} of {len(real)} within the"
        f" simulator's {low:.1f} to {high:.1f} s; {result.false_positives} false positives"
    )


def times(result: Result) -> list[float]:
    """Seconds until all knew of each crash; infinity if they never did."""
    found = (check.after_s for check in result.checks if check.name == "detected")
    return [math.inf if one is None else one for one in found]


HEADING = (
    "| Network | Settings | Detection p50 | p99 | Stalls with flaps |"
    " Traffic per member | On real agents |\n|---|---|---|---|---|---|---|"
)


def row(one: Outcome) -> str:
    """A line of the table."""
    crashes = one.evidence.crashes
    stalls = f"{one.failures} of {one.stalls}" if one.stalls else "no stalls"
    cells = (
        one.network,
        f"{one.name}: {settings_text(one.option.timings)}",
        f"{nearest_rank(crashes, 0.5):.1f} s",
        f"{nearest_rank(crashes, 0.99):.1f} s",
        stalls,
        f"{one.evidence.bandwidth:.0f} B/s",
        one.real,
    )
    return f"| {' | '.join(cells)} |"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
