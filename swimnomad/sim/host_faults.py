"""The faults of a simulated machine: a lack of CPU time, and a clock that deviates."""

from functools import partial

from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.sim.clock import DRIFT_INTERVAL_MIN, DRIFT_MAX
from swimnomad.sim.host import Host
lazy from swimnomad.sim.cpu_limit import LimitedProcess
lazy from swimnomad.sim.starvation import LateReader


def starve(host: Host, delay: Latency) -> None:
    """Delay the handling of each datagram, stream event and timer by a random time, in order.

    Raises:
        UsageError: If the process is not running or the distribution is invalid.
    """
    delay.validate("delay")
    host.slow_down(partial(LateReader, host.schedule, host.rng, delay), "starve", delay=delay)


def limit_cpu(host: Host, quota: float, period: float) -> None:
    """Limit the process to `quota` CPU seconds per `period`.

    Raises:
        UsageError: If the process is not running.
    """
    make_process = partial(LimitedProcess, host.schedule, host.rng, quota, period, host.traffic)
    host.slow_down(make_process, "limit-cpu", quota=quota, period=period)


def set_clock_rate(host: Host, rate: float) -> None:
    """Make a host's clock run fast (rate above 1) or slow. This ends any drift.

    Raises:
        UsageError: If the rate is out of range.
    """
    clock = host.own_clock()
    clock.set_rate(rate, host.schedule.now)
    host.note("clock-rate", rate=rate)
    clock.drift = None
    host.reschedule_timers()


def jump_clock(host: Host, seconds: float) -> None:
    """Move a host's clock forward, or stall it if `seconds` is negative.

    Raises:
        UsageError: If the jump exceeds one day.
    """
    host.let_ticks_rest(False)
    host.own_clock().jump(seconds, host.schedule.now)
    host.note("clock-jump", seconds=seconds)
    host.reschedule_timers()
    host.let_ticks_rest(True)


def drift_clock(host: Host, deviation: float, interval: float) -> None:
    """Pick a random clock rate within 1 ± `deviation` every `interval` seconds.

    Raises:
        UsageError: If the deviation is too large or the interval too short.
    """
    if not (0 <= deviation <= DRIFT_MAX and interval >= DRIFT_INTERVAL_MIN):
        raise UsageError(
            f"clock drift must be 0 to {DRIFT_MAX} with an interval of at least "
            f"{DRIFT_INTERVAL_MIN} s, got {deviation:g} every {interval:g} s"
        )
    host.note("clock-drift", deviation=deviation, interval=interval)
    clock, schedule = host.own_clock(), host.schedule

    def change_rate() -> None:
        if clock.drift is change_rate:
            rate = 1.0 + host.rng.uniform(-deviation, deviation)
            host.own_clock().set_rate(rate, schedule.now)
            host.reschedule_timers()
            schedule.at(schedule.now + interval, change_rate)

    clock.drift = change_rate
    change_rate()
