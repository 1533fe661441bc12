"""Lifeguard's ablation: members that stop processing messages, together, again and again.

A paused process stands for a blocked one: the system queues what arrives, timers come due late. On
resuming it first acts on what it missed, then reads what was waiting; that is how a slow member
comes to accuse healthy ones. What is counted as a false positive is a failure reported about a
member that was never paused.
"""

import math
from itertools import pairwise

from reproduce.effort import Effort
from reproduce.numbers import ratio
from reproduce.pool import Pool, settings_of
from reproduce.rows import Measurement
from reproduce.stalling import GoOn, Stall
from swimnomad.base.values import Value

SIZE = 128
QUIET = 5.0
"""Seconds before the first pause."""
RUN = 120.0
"""Seconds in which pauses are begun, as the paper has it."""

READING = 0.00004
"""Seconds that a slow member takes to read a message that waited: what a real Serf agent takes,
measured by `python -m reproduce.reading`."""

OTHER_READINGS = (0.00001, 0.0001, 0.0003)
EVENTS_MIN = 100
"""False positives below which a share of them is not stated."""

SWITCHES: dict[str, dict[str, object]] = {
    "SWIM": {
        "lha_probe": False,
        "lha_probe_timeout": False,
        "lha_suspicion": False,
        "buddy": False,
    },
    "LHA-Probe": {"lha_suspicion": False, "buddy": False},
    "LHA-Suspicion": {"lha_probe": False, "lha_probe_timeout": False, "buddy": False},
    "Buddy": {"lha_probe": False, "lha_probe_timeout": False, "lha_suspicion": False},
    "Lifeguard": {},
}
"""Configuration to what it changes in the profile `paper`, which is Lifeguard as published."""


class Anomaly(Value, frozen=True):
    """One run: `count` of the members pause for `duration` seconds, then run for `interval`."""

    configuration: str
    count: int
    duration: float
    interval: float
    seed: str
    size: int = SIZE
    run: float = RUN
    reading: float = READING


class Outcome(Value, frozen=True):
    """What one run came to."""

    anomaly: Anomaly
    false_positives: int
    at_healthy: int
    messages: int
    bytes_sent: int


def run_anomaly(anomaly: Anomaly) -> Outcome:
    """One run of the paper's kind."""
    settings = settings_of("paper", **SWITCHES[anomaly.configuration])
    pool = Pool(anomaly.size, settings, anomaly.seed, reading=anomaly.reading)
    world = pool.world
    slow = dict.fromkeys(pool.rng.sample(pool.names, anomaly.count))
    false_positives = at_healthy = 0

    def note(_now: float, node: str, about: str) -> None:
        nonlocal false_positives, at_healthy
        if about not in slow:
            false_positives += 1
            at_healthy += node not in slow

    pool.watch_failures(note)
    world.run_for(QUIET)
    end = world.now + anomaly.run
    while world.now < end:
        for name in slow:
            world.hosts[name].give(Stall())
        world.run_for(anomaly.duration)
        for name in slow:
            world.hosts[name].give(GoOn())
        world.run_for(anomaly.interval)
    traffic = [host.traffic for host in world.hosts.values()]
    messages = sum(one.datagrams_sent for one in traffic)
    bytes_sent = sum(one.datagram_bytes_sent for one in traffic)
    return Outcome(anomaly, false_positives, at_healthy, messages, bytes_sent)


class Grid(Value, frozen=True):
    """Which anomalies are run, each with every configuration."""

    counts: tuple[int, ...]
    rhythms: tuple[tuple[float, float], ...]
    """Seconds of slowness and seconds between."""
    repeats: int = 1
    run: float = RUN


DURATIONS = (0.128, 0.512, 2.048, 8.192, 16.384, 32.768)
INTERVALS = (0.001, 0.004, 0.016, 0.064, 0.256, 1.024, 4.096, 16.384)
HALF = tuple(
    (duration, interval)
    for row, duration in enumerate(DURATIONS)
    for column, interval in enumerate(INTERVALS)
    if (row + column) % 2 == 0
)
"""Every other cell of a grid of durations and intervals, as the black fields of a chess board."""

FULL = Grid((1, 4, 8, 16, 32), HALF)
QUICK = Grid((2, 8), ((16.384, 0.016),), run=50.0)
ORDER = ("Lifeguard", "LHA-Suspicion", "LHA-Probe", "Buddy", "SWIM")


def anomalies(grid: Grid, seed: int) -> list[Anomaly]:
    """Every run of a grid. Configurations share seeds: the same members stall at the same times."""
    return [
        Anomaly(
            configuration,
            count,
            duration,
            interval,
            f"{seed}/{count}/{duration}/{interval}/{repeat}",
            run=grid.run,
        )
        for count in sorted(grid.counts, reverse=True)  # the longest first: nobody waits at the end
        for duration, interval in grid.rhythms
        for repeat in range(grid.repeats)
        for configuration in SWITCHES
    ]


class Totals(Value, frozen=True):
    """A configuration's outcomes added up."""

    false_positives: int
    at_healthy: int
    messages: int
    bytes_sent: int


def add_up(outcomes: list[Outcome], configuration: str, count: int | None = None) -> Totals:
    """Totals of one configuration, of all its runs or of those with `count` slow members."""
    own = [
        one
        for one in outcomes
        if one.anomaly.configuration == configuration
        and (count is None or one.anomaly.count == count)
    ]
    return Totals(
        sum(one.false_positives for one in own),
        sum(one.at_healthy for one in own),
        sum(one.messages for one in own),
        sum(one.bytes_sent for one in own),
    )


def lifeguard_ablation(effort: Effort) -> list[Measurement]:
    """The rows on the ablation and on the dose."""
    grid = QUICK if effort.quick else FULL
    outcomes = effort.spread(run_anomaly, anomalies(grid, effort.seed))
    others = [] if effort.quick else effort.spread(run_anomaly, other_readings(effort.seed))
    return ablation_rows(outcomes, others) + dose_rows(outcomes, grid.counts)


def other_readings(seed: int) -> list[Anomaly]:
    """Runs that show how much hangs on the guess at the time that reading takes."""
    return [
        Anomaly(configuration, 8, 2.048, 0.001, f"{seed}/reading", reading=reading)
        for reading in OTHER_READINGS
        for configuration in ("SWIM", "Lifeguard")
    ]


def ablation_rows(outcomes: list[Outcome], others: list[Outcome]) -> list[Measurement]:
    """What the configurations add up to, as percentages of plain SWIM.

    Args:
        outcomes: Of the grid.
        others: Of `other_readings`; they only go into notes.
    """
    totals = {name: add_up(outcomes, name) for name in ORDER}
    swim, ours = totals["SWIM"], totals["Lifeguard"]
    run = outcomes[0].anomaly.run
    trials = f"{len(outcomes) // len(SWITCHES)} runs of {run:g} s a configuration"

    def percent(key: str, part: int, whole: int, note: str, least: int = 1) -> Measurement:
        # A share of next to nothing is none, and no band must hold it.
        value = 100 * ratio(part, whole) if whole >= least else math.nan
        shown = "too few to state" if math.isnan(value) else f"{value:.2f} %"
        return Measurement(key, value, f"{shown} ({part:,} of {whole:,})", trials, note)

    counts = [totals[name].false_positives for name in ORDER]
    healthy = ", ".join(f"{name} {totals[name].at_healthy:,}" for name in ORDER)
    messages = _shares({name: totals[name].messages for name in ORDER})
    sent = _shares({name: totals[name].bytes_sent for name in ORDER})
    order = Measurement(
        "lifeguard-order", out_of_order(counts), _slashed(counts), trials, _by_duration(outcomes)
    )
    return [
        order,
        percent("lifeguard-share", ours.false_positives, swim.false_positives, _by_reading(others)),
        percent("lifeguard-healthy", ours.at_healthy, swim.at_healthy, healthy, EVENTS_MIN),
        percent("lifeguard-messages", ours.messages, swim.messages, messages),
        percent("lifeguard-bytes", ours.bytes_sent, swim.bytes_sent, sent),
    ]


def _slashed(counts: list[int]) -> str:
    """False positives in `ORDER` as shares of the last, plain SWIM's."""
    return " / ".join(f"{100 * ratio(one, counts[-1]):.2f}" for one in counts) + " %"


def _by_duration(outcomes: list[Outcome]) -> str:
    """The same for each duration of slowness."""
    told = []
    for duration in dict.fromkeys(one.anomaly.duration for one in outcomes):
        own = [one for one in outcomes if one.anomaly.duration == duration]
        counts = [add_up(own, name).false_positives for name in ORDER]
        if counts[-1]:
            told.append(f"D = {duration:g} s: {_slashed(counts)} of {counts[-1]:,}")
        else:
            told.append(f"D = {duration:g} s: none under SWIM, {max(counts)} at most elsewhere")
    return "; ".join(told)


def _by_reading(others: list[Outcome]) -> str:
    """What Lifeguard's share is if reading takes another time than the guess."""
    told = []
    for reading in dict.fromkeys(one.anomaly.reading for one in others):
        own = [one for one in others if one.anomaly.reading == reading]
        ours, swim = (add_up(own, name).false_positives for name in ("Lifeguard", "SWIM"))
        share = f"{100 * ratio(ours, swim):.2f} % of {swim:,}" if swim else f"{ours} to none"
        told.append(f"{1000 * reading:g} ms a message {share}")
    return "with C = 8, D = 2.048 s and " + ", ".join(told) if told else ""


def _shares(loads: dict[str, int]) -> str:
    return ", ".join(
        f"{name} {100 * ratio(load, loads['SWIM']):.1f} %" for name, load in loads.items()
    )


def out_of_order(counts: list[int]) -> int:
    """Neighbours of `ORDER` whose false positives are not in the published order.

    The last pair may be equal; between LHA-Suspicion and LHA-Probe lies a factor of ten or more
    in the paper, and one of three is asked for.
    """
    lifeguard, suspicion, probe, buddy, swim = counts
    return (
        (not lifeguard < suspicion)
        + (not 3 * suspicion < probe)
        + (not probe < buddy)
        + (not buddy <= swim)
    )


def dose_rows(outcomes: list[Outcome], counts: tuple[int, ...]) -> list[Measurement]:
    """How false positives grow with the number of slow members."""
    swim = [add_up(outcomes, "SWIM", count).false_positives for count in counts]
    ours = [add_up(outcomes, "Lifeguard", count).false_positives for count in counts]
    falls = sum(not one < other for one, other in pairwise(swim))
    shown = ", ".join(f"{one:,}" for one in swim)
    trials = f"C = {', '.join(map(str, counts))}"
    apart = ratio(sum(swim), sum(ours))
    note = "Lifeguard " + ", ".join(f"{one:,}" for one in ours)
    return [
        Measurement("lifeguard-dose", falls, shown, trials, note),
        Measurement("lifeguard-dose-apart", apart, f"{apart:.0f}", trials),
    ]
