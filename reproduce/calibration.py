"""Check the false positive bounds of `swimnomad tune` against brute force.

For each of 20 random networks with stalls and loss bursts, `tune` gets a target that is loose
enough to count. The default and the recommended settings then run on that network for hours, with
seeds that the search has not seen and without any weighting. A network passes if neither counted
rate exceeds its 95% bound. The exit status is 1 if more than a tenth of the networks fail.
"""

import argparse
import math
import random
import sys
from collections.abc import Iterator, Sequence

from reproduce.measurements import write_section
from reproduce.tuned import FRESH_SEEDS
from swimnomad.base.values import Value
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.batch.many import Job
from swimnomad.tools.engines import Engine, open_engine
from swimnomad.tools.sweep.sweep import run_all
from swimnomad.tools.tune.advice import Option, advice_of
from swimnomad.tools.tune.search import Effort, SettingsSearch
from swimnomad.tools.tune.targets import HOUR, Targets, read_targets

NETWORKS = 20
PROBES = 30_000
"""Probes in the brute-force runs of one set of settings: 1.7 hours for five members at 1 s."""
RUNS = 4
PASSING_FRACTION = 0.9


class BruteForce(Value, frozen=True):
    """The bound that `tune` gave for some settings, and what was counted with them."""

    bound: float
    """False positives per hour."""
    count: int
    hours: float

    @property
    def passes(self) -> bool:
        """Whether the counted rate is within the bound."""
        return self.count / self.hours <= self.bound

    def __str__(self) -> str:
        counted = f"{self.count / self.hours:.2g} ({self.count} in {self.hours:.1f} h)"
        return f"{self.bound:.3g} | {counted}"


def random_targets(number: int, seed: int) -> Targets:
    """Return a small cluster on a network with stalls and loss bursts, and a loose target."""
    rng = random.Random(f"{seed}/calibration/{number}")
    length = f"{rng.uniform(2, 7):.1f}s"
    lasting = rng.choice((length, f"{{lognormal: [{length}, 0.4]}}"))
    whose, packets = rng.choice(("all", "all", "one")), rng.choice(("lost", "lost", "late"))
    stalls = f"{{every: {rng.randint(2, 8)}m, for: {lasting}, of: {whose}, packets: {packets}}}"
    loss = f"loss: {rng.uniform(0.3, 3):.1f}%, burst: {rng.choice((5, 20, 50, 100))}"
    options = {
        "product": rng.choice(("consul", "consul", "alertmanager")),
        "members": str(rng.randint(3, 10)),
        "network": f"{{latency: {rng.choice((1, 5, 30))}ms, {loss}, stalls: {stalls}}}",
        "detect-within": f"{rng.choice((15, 20, 30))}s",
        "false-positives": f"{rng.choice((2, 4, 8))}/hour",
    }
    return read_targets(None, options)


def disturbances(flaps: Sequence[Flap], window: float) -> int:
    """Count the disturbances behind these flaps, as `tune` does.

    Flaps belong together if they start within `window` seconds and have the same fault.
    """
    count, start, fault = 0, -math.inf, None
    for flap in flaps:
        is_other_stall = flap.fault == "network-stall" and flap.fault_start_s != fault
        if flap.start_s > start + window or is_other_stall:
            count, start = count + 1, flap.start_s
        if flap.fault == "network-stall":
            fault = flap.fault_start_s
    return count


def brute_force(engine: Engine, targets: Targets, option: Option, probes: int) -> BruteForce:
    """Run the settings on the unmodified network, and count the false positives."""
    cluster = targets.cluster(option.timings, targets.members)
    seconds = probes * option.timings.probe_interval / targets.members
    scenario = Scenario(
        name="calibration",
        description="",
        cluster=cluster,
        network=targets.network,
        steps=(),
        expect=(),
        duration=seconds / RUNS,
    )
    jobs = [Job(scenario, FRESH_SEEDS + run) for run in range(RUNS)]
    window = cluster.bound(targets.members).suspicion_max
    count = sum(disturbances(one.flap_episodes, window) for _, one in run_all(engine, jobs))
    return BruteForce(option.figures.false_positives_max * HOUR, count, seconds / HOUR)


def calibrate(engine: Engine, targets: Targets, probes: int = PROBES) -> Iterator[BruteForce]:
    """Yield the comparison for the default settings, then for any others in the answer."""
    # Fewer runs than usual make a bound wider, but it must hold all the same.
    effort = Effort(candidates=12, crashes=20, first_trials=12, trials=48, survival_trials=1)
    search = SettingsSearch(targets, engine, effort=effort)
    search.run()
    options = advice_of(search).options
    # If no settings meet the targets, the second option is the first trade-off.
    for option in sorted(options, key=lambda one: one.timings != targets.current)[:2]:
        yield brute_force(engine, targets, option, probes)


def main(arguments: Sequence[str]) -> int:
    """Calibrate on all networks and print the table."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.calibration", description=__doc__)
    parser.add_argument("--networks", type=int, default=NETWORKS, help="number of networks")
    parser.add_argument("--only", type=int, nargs="+", help="run only these rows, counted from 1")
    parser.add_argument("--probes", type=int, default=PROBES, help="probes for each count")
    parser.add_argument("--seed", type=int, default=1, help="random seed of the networks")
    parser.add_argument("--jobs", type=int, help="number of processes")
    parser.add_argument("--write", action="store_true", help="update the table in measurements.md")
    given = parser.parse_args(arguments)
    lines = [
        "| Product | Members | Defaults: bound | counted | Recommended: bound | counted | Result |",
        "|---|---|---|---|---|---|---|",
    ]
    print(*lines, sep="\n")
    numbers = [row - 1 for row in given.only] if given.only else range(given.networks)
    passed = 0
    with open_engine(given.jobs) as engine:
        for number in numbers:
            targets = random_targets(number, given.seed)
            found = list(calibrate(engine, targets, given.probes))
            passes = all(one.passes for one in found)
            passed += passes
            cells = (targets.product, targets.members, *[*found, "the defaults | "][:2])
            lines.append(f"| {' | '.join(map(str, cells))} | {'pass' if passes else 'FAIL'} |")
            print(lines[-1], flush=True)
    lines += ["", f"The bounds were not exceeded on {passed} of {len(numbers)} networks."]
    print(*lines[-2:], sep="\n")
    if given.write:
        write_section("calibration", lines)
    return int(passed < PASSING_FRACTION * len(numbers))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
