"""`swimnomad.tune`: the command of that name as a function."""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Literal

from swimnomad.errors import UsageError
from swimnomad.scenario.spec.python_values import Duration, seconds_of, timed
from swimnomad.scripting.arguments import Delay, Rate, flow_text, given, python_name
from swimnomad.scripting.sweeping import Simulator, check_simulator, workers
from swimnomad.tools.tune.advice import Advice
from swimnomad.tools.tune.targets import read_targets
from swimnomad.tools.tune.tuning import TIME_LIMIT, find_settings


def tune(
    *,
    scenario: str | os.PathLike[str] | None = None,
    product: str | None = None,
    current: str | os.PathLike[str] | None = None,
    members: int | None = None,
    latency: Delay | None = None,
    loss: Rate | None = None,
    stalls: str | Mapping[str, object] | None = None,
    network: str | os.PathLike[str] | Mapping[str, object] | None = None,
    detect_within: Duration | None = None,
    false_positives: str | None = None,
    bandwidth: str | None = None,
    profile: Literal["lan", "wan", "local"] | None = None,
    seed: int = 1,
    time_limit: Duration = TIME_LIMIT,
    on: Simulator = "auto",
    jobs: int | None = 1,
    cache_dir: str | os.PathLike[str] | None = None,
) -> Advice:
    """Find the smallest change to a product's settings that meets the targets.

    If none does, the result keeps the current settings, and `recommended.unmet` names their misses.

    Args:
        scenario: A scenario file, in which no live node may flap and the leader must stay. It
            replaces the arguments that describe the product, the cluster and the network.
        product: The product to tune; the default is that of `current`, or Consul.
        current: The product's configuration file, with the settings to start from.
        members: Cluster size.
        latency: One-way latency.
        loss: Packet loss rate.
        stalls: Duration and interval of network stalls, such as `"5s/10m"`.
        network: Instead of those three, a network file or the `network` section of a scenario.
        detect_within: Target p99 time for all members to detect a crash.
        false_positives: Maximum rate of false positives, such as `"1/month"`.
        bandwidth: Maximum idle traffic per member and second, such as `"2kB"`.
        profile: The product's current timing profile.
        seed: Random seed.
        time_limit: Wall-clock time after which the best result so far is returned.
        on: See `sweep`.
        jobs: See `sweep`.
        cache_dir: See `sweep`.

    Raises:
        UsageError: If an argument is invalid, or no settings could possibly meet the targets.
    """
    check_simulator(on)
    if not (limit := seconds_of("time_limit", time_limit)):
        raise UsageError("time_limit: must be greater than 0 s")
    values = {
        "product": product,
        "members": members,
        "latency": timed(latency),
        "loss": loss,
        "stalls": stalls,
        "network": network,
        "detect-within": timed(detect_within),
        "false-positives": false_positives,
        "bandwidth": bandwidth,
        "profile": profile,
    }
    options = {key: flow_text(value) for key, value in given(values).items()}
    if current is not None:
        options["current"] = os.fspath(current)
    try:
        targets = read_targets(None, options, scenario=None if scenario is None else Path(scenario))
    except UsageError as error:
        text = re.sub(r"(?<!\S)--([a-z-]+)", lambda flag: python_name(flag[1]), str(error))
        raise UsageError(text) from None
    with workers(jobs, cache_dir) as (engine, store):
        return find_settings(targets, engine, store, seed=seed, on=on, time_limit=limit)
