"""Results about large pools: Rapid's bootstrap and traffic, and HashiCorp's scale test."""

from functools import partial
from statistics import fmean

import numpy as np

from reproduce.effort import Effort
from reproduce.pool import Pool, settings_of
from reproduce.rows import Measurement
from reproduce.scale import segments
from swimnomad.scenario.facts.events import PoolSampled
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.launching.model import modelled_run
from swimnomad.scenario.running.playing import Player

BOOTSTRAP_SIZES = (1000, 1500, 2000)
QUIET_SECONDS = 30


def bootstrap(size: int, seed: int) -> tuple[float, int]:
    """Return the time until all members agree, and the number of distinct sizes that they saw."""
    text = f"cluster: {{product: memberlist, nodes: {size}}}\nexpect: {{converged: , within: 20m}}"
    seen: set[int] = set()

    def note_sizes(event: object) -> None:
        if isinstance(event, PoolSampled):
            seen.update(run.backend.cluster.members["known"].tolist())

    run = modelled_run(load_text(text, "model"), seed, RunOptions(watched_by=note_sizes))
    result = run.backend.tasks.run(Player(run).play())
    assert result.convergence_s is not None
    return result.convergence_s, len(seen - {0})


def rapid_bootstrap(effort: Effort) -> list[Measurement]:
    """The rows on processes that all join one seed."""
    rows, runs = [], effort.pick(5, 1)
    for size in BOOTSTRAP_SIZES:
        members = effort.pick(size, size // 50)
        seeds = range(effort.seed, effort.seed + runs)
        times, counts = zip(*effort.spread(partial(bootstrap, members), seeds), strict=True)
        trials = f"{members:,} members, {runs} runs"
        spread = f"from {min(times):.0f} to {max(times):.0f} s"
        mean, count = fmean(times), fmean(counts)
        rows.append(Measurement(f"rapid-bootstrap-{size}", mean, f"{mean:.0f} s", trials, spread))
        rows.append(Measurement(f"rapid-sizes-{size}", count, f"{count:,.0f}", trials))
    return rows


def rapid_traffic(effort: Effort) -> list[Measurement]:
    """The rows on the bytes that each process sends in each second around ten crashes."""
    size, seconds = effort.pick(1000, 100), effort.pick(120, 50)
    pool = Pool(size, settings_of("lan", compression=True), f"{effort.seed}/traffic")
    crashed = pool.rng.sample(pool.names, size // 100)
    hosts = [host for name, host in pool.world.hosts.items() if name not in crashed]
    totals = []
    for second in range(seconds + 1):
        pool.world.run_until(second)
        for name in crashed if second == QUIET_SECONDS else ():
            pool.world.hosts[name].kill()
        totals.append([(one.traffic.bytes_sent, one.traffic.datagram_bytes_sent) for one in hosts])
    rates, udp = np.moveaxis(np.diff(totals, axis=0) / 1000, 2, 0)
    trials = f"{size:,} members, {seconds} s, one run"
    rows = []
    for name, figure in (("mean", np.mean), ("p99", partial(np.quantile, q=0.99)), ("max", np.max)):
        value, note = float(figure(rates)), f"{figure(udp):.2f} over UDP"
        rows.append(Measurement(f"rapid-traffic-{name}", value, f"{value:.2f} kB/s", trials, note))
    return rows


def consul_segments(effort: Effort) -> list[Measurement]:
    """The row on the intent queue of a large pool that is split into segments."""
    if effort.quick:
        whole, segment = [segments.intent_peak(100, 4.0, 5)], [segments.intent_peak(5, 0.2, 5)]
    else:
        whole, segment = segments.stored_peaks()
    ratio = max(small / large for small, large in zip(segment, whole, strict=True))
    peaks = ", ".join(f"{large} and {small}" for large, small in zip(whole, segment, strict=True))
    trials = f"{len(whole)} churn rates, one run each"
    return [Measurement("consul-segments", ratio, f"at most {ratio:.2f}", trials, f"peaks {peaks}")]
