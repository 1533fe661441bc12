"""The trials that both simulators run, and the figures that are taken of each.

A trial follows from its case and its seed alone. One member crashes, one is paused and one is cut
off, all at the same moment. The last two come back at about the time when a suspicion runs out,
where a small error in any rule changes the number of false verdicts most.
"""

import random
from collections.abc import Sequence
from typing import Any, NamedTuple

from swimnomad.base.latency import Latency
from swimnomad.protocol.swim.config import SwimConfig, profile_settings
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min

CRASHED, PAUSED, CUT_OFF = FAULTY = range(3)
"""The numbers of the members that are hit; all others are healthy."""
META = bytes(range(64))
NEAR = Latency("uniform", 0.0002, 0.0008)


class Case(NamedTuple):
    """One row of the tables. `settings` is a profile, `random` or `lossy`."""

    members: int
    settings: str
    seeds: int

    @property
    def key(self) -> str:
        """Its name among the stored figures."""
        return f"{self.members}/{self.settings}"


_SETTINGS = ("lan", "wan", "local", "paper", "random")
CASES = (
    *(Case(100, settings, 100) for settings in (*_SETTINGS, "lossy")),
    *(Case(1_000, settings, 100) for settings in _SETTINGS),
    *(Case(10_000, settings, 20) for settings in _SETTINGS),
)


class Trial(NamedTuple):
    """One run. Times are seconds since its beginning."""

    members: int
    settings: dict[str, Any]
    """Fields of `SwimConfig`."""
    loss: float
    regions: int
    """Member `i` is in region `i % regions`."""
    far: Latency
    """Between regions."""
    faults_at: float
    resume_at: float
    reconnect_at: float
    end: float
    """Counts are taken up to here."""
    limit: float
    """The run goes on until all healthy members know of the crash, but no longer than this."""


class Figures(NamedTuple):
    """What is compared. Times are in probe intervals, so that different settings weigh the same."""

    suspected: float
    """From the crash to the first suspicion by a healthy member."""
    detected: float
    """From the crash to the first verdict of a healthy member."""
    spread: float
    """From the first suspicion until nine in ten healthy members have heard of it."""
    known: float
    """From the first verdict to the last."""
    false_deaths: float
    """Running members that a healthy member declared dead."""
    false_verdicts: float
    """Such verdicts for each healthy member."""
    refutations: float
    datagrams: float
    """Sent by each member in each probe interval."""


def trial_of(case: Case, seed: int) -> Trial:
    """Draw a trial."""
    rng = random.Random(f"{case.key}/{seed}")
    loss, regions, far = 0.0, 1, NEAR
    if case.settings == "random":
        settings = _random_settings(rng)
        loss, regions = rng.choice((0.0, 0.005, 0.02)), rng.choice((1, 3))
        delay = rng.uniform(0.005, 0.05)
        far = Latency("uniform", delay, 1.2 * delay)
    elif case.settings == "lossy":
        # Suspicions all the time, and more of them than a datagram holds.
        settings = {**profile_settings("lan"), "stream_pings": False, "packet_bytes_max": 400}
        loss = rng.uniform(0.1, 0.25)
    else:
        settings = profile_settings(case.settings)
    # Compression changes nothing but bytes and the time that the exact simulator takes.
    settings |= {"meta": META, "compression": False}
    config = SwimConfig(name="", **settings)
    interval = config.probe_interval
    suspicion = suspicion_timeout_min(case.members, interval, config.suspicion_mult)
    start = rng.random() * interval
    resume, reconnect = (start + suspicion + rng.uniform(-1, 4) * interval for _ in range(2))
    end = max(resume, reconnect) + 2 * interval
    limit = start + 2 * suspicion + 15 * interval
    return Trial(case.members, settings, loss, regions, far, start, resume, reconnect, end, limit)


def _random_settings(rng: random.Random) -> dict[str, Any]:
    interval = rng.choice((0.5, 1.0, 2.0, 5.0))
    return {
        "probe_interval": interval,
        "probe_timeout": interval * rng.uniform(0.3, 0.6),
        "indirect_checks": rng.randint(2, 5),
        "suspicion_mult": rng.randint(2, 6),
        "suspicion_max_timeout_mult": rng.randint(2, 8),
        "awareness_max_multiplier": rng.choice((1, 4, 8)),
        "gossip_interval": interval * rng.uniform(0.1, 0.5),
        "gossip_nodes": rng.randint(2, 5),
        "retransmit_mult": rng.randint(2, 5),
        "push_pull_interval": interval * rng.uniform(15, 60),
        "packet_bytes_max": rng.choice((256, 512, 1400)),
        "lha_suspicion": rng.random() < 0.8,
        "buddy": rng.random() < 0.8,
    }


def figures_of(
    trial: Trial,
    heard: Sequence[float],
    verdicts: Sequence[float],
    false_verdicts: Sequence[int],
    refutations: int,
    datagrams: float,
) -> Figures:
    """Sum up a run. What has not happened by the trial's limit counts as happening then.

    Args:
        trial: What was run.
        heard: When healthy members first suspected the crashed one, or held it dead.
        verdicts: When they held it dead.
        false_verdicts: For each other member, how often healthy ones declared it dead.
        refutations: By all members.
        datagrams: Sent by all members.
    """
    healthy, interval = trial.members - len(FAULTY), trial.settings["probe_interval"]
    heard, verdicts = (
        sorted(times) + [trial.limit] * (healthy - len(times)) for times in (heard, verdicts)
    )
    figures = (
        (heard[0] - trial.faults_at) / interval,
        (verdicts[0] - trial.faults_at) / interval,
        (heard[healthy * 9 // 10] - heard[0]) / interval,
        (verdicts[-1] - verdicts[0]) / interval,
        sum(count > 0 for count in false_verdicts),
        sum(false_verdicts) / healthy,
        refutations,
        datagrams / trial.members / (trial.end / interval),
    )
    return Figures(*(round(figure, 3) for figure in figures))
