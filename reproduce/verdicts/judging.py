"""Simulates the scenario of a real run, and says where the two differ."""

from collections.abc import Iterator, Sequence
from statistics import median
from typing import NamedTuple

from msgspec.structs import replace

from reproduce.verdicts.real import RealRun, Verdicts, verdicts_of
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario

SEEDS_MIN, SEEDS_MAX = 10, 100
"""Seeds after the first `SEEDS_MIN` run only until each real outcome has also been simulated."""
TOLERANCE, MARGIN = 0.3, 1.0
"""The fraction, or the seconds, by which two outages that agree may differ."""


def _agree(real: float, simulated: float) -> bool:
    return abs(real - simulated) <= max(TOLERANCE * real, MARGIN)


class Comparison(NamedTuple):
    """A real run, and the simulated runs of its scenario."""

    run: RealRun
    real: Verdicts
    simulated: list[Verdicts]
    names: list[str]
    """The name of each outcome."""

    def _simulated(self, place: int) -> set[str]:
        return {one.outcomes[place] for one in self.simulated}

    @property
    def differing(self) -> list[int]:
        """The checks whose real outcome no seed has, unless either side does not know."""
        return [
            place
            for place, outcome in enumerate(self.real.outcomes)
            if outcome != "unknown" and self._simulated(place).isdisjoint((outcome, "unknown"))
        ]

    @property
    def false_passes(self) -> list[int]:
        """The checks that pass on all seeds, and fail on the real program."""
        return [place for place in self.differing if self.real.outcomes[place] == "failed"]

    @property
    def unknown(self) -> float:
        """The number of unknown checks in the mean simulated run."""
        return sum(one.outcomes.count("unknown") for one in self.simulated) / len(self.simulated)

    def outages(self) -> Iterator[tuple[str, float, list[float]]]:
        """Yield the real and the simulated lengths of each outage that either side has."""
        for name, real in self.real.outages.items():
            lengths = sorted(one.outages.get(name, 0.0) for one in self.simulated[:SEEDS_MIN])
            if max(real, median(lengths)) >= MARGIN:
                yield name, real, lengths

    def lines(self) -> Iterator[str]:
        """Describe each verdict that differs, and each outage that no seed comes close to."""
        measured = self.run.measured
        steps = len(measured) - len(self.names) + 1
        for place in self.differing:
            kind = "FALSE PASS" if place in self.false_passes else "false failure"
            seen = measured[steps + place - 1] if place else "; ".join(measured[:steps])
            found = f"{self.real.outcomes[place]} on the real program"
            yield f"{self.run.name}: {kind}: {self.names[place]} {found}: {seen}".rstrip(": ")
        for name, real, lengths in self.outages():
            if not any(_agree(real, length) for length in lengths):
                simulated = f"{lengths[0]:.3g} to {lengths[-1]:.3g}"
                yield f"{self.run.name}: {name} is {real:.3g}, and {simulated} on sim"


def compare(run: RealRun, seeds_min: int = SEEDS_MIN) -> Comparison:
    """Simulate the scenario of a run that has verdicts, with the version of its program."""
    assert run.verdicts is not None
    scenario = load_text(run.text)
    scenario = replace(scenario, cluster=replace(scenario.cluster, version=run.version))
    names = ["the steps", *(f"`{check.word}`" for check in scenario.expect)]
    comparison = Comparison(run, run.verdicts, [], names)
    for seed in range(1, SEEDS_MAX + 1):
        if seed > seeds_min and not comparison.differing:
            break
        comparison.simulated.append(verdicts_of(scenario, run_scenario(scenario, seed, NO_JOURNAL)))
    return comparison


HEAD = (
    "| Real program | Scenarios | Checks | False passes | False failures | Unknown on `sim` "
    "| Outages | Agree with the median seed | Agree with one of 10 seeds |",
    "|---|---|---|---|---|---|---|---|---|",
)


def row(comparisons: Sequence[Comparison]) -> str:
    """Return the row of `HEAD` for the runs of one product."""
    run, checks = comparisons[0].run, sum(len(one.names) - 1 for one in comparisons)
    false_passes = sum(len(one.false_passes) for one in comparisons)
    outages = [(real, lengths) for one in comparisons for _, real, lengths in one.outages()]
    cells = (
        f"{run.product} {run.version}".strip(),
        len(comparisons),
        checks,
        false_passes,
        sum(len(one.differing) for one in comparisons) - false_passes,
        f"{sum(one.unknown for one in comparisons) / checks:.1%}",
        len(outages),
        sum(_agree(real, median(lengths)) for real, lengths in outages),
        sum(any(_agree(real, length) for length in lengths) for real, lengths in outages),
    )
    return f"| {' | '.join(map(str, cells))} |"
