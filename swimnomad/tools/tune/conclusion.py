"""The first sentences of an answer: what to do, its price, and the margin that is left."""

import math
from collections import Counter
from collections.abc import Iterator, Mapping
from operator import attrgetter

from swimnomad.base.durations import duration_text
from swimnomad.base.prose import abbreviated, listed, plural
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.scorecard import (
    CHECKS,
    CLIENTS_DOWN,
    FLAPS,
    LEADER_CHANGES,
    STEPS,
    Scorecard,
)
from swimnomad.tools.tune.search import OUTAGE_MIN, SettingsSearch
from swimnomad.tools.tune.targets import MONTH, Targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import longest_outage

MISSES = {
    "detect-within": "detection is too slow",
    "false-positives": "false positives may exceed the target",
    "bandwidth": "traffic is too high",
    FLAPS: "live nodes flap",
    LEADER_CHANGES: "the leader changes",
    CLIENTS_DOWN: "running clients are marked down",
    STEPS: "a step of the scenario fails",
    CHECKS: "a check of the scenario fails",
}
CAUSES = {"burst": "the loss bursts", "suspicion": "the packet loss or delay"}
_SERVER_SETTINGS = {"raft_multiplier", "heartbeat_grace"}
NOTICEABLE = 1.05
"""Factor by which a figure must change to be mentioned. Less than that may be noise."""
FAULTS_MAX = 3
"""Number of faults that a sentence names."""


def time_text(seconds: float | None) -> str:
    """Format a detection or failover time."""
    if seconds is None:
        return "not measured"
    return "timed out" if math.isinf(seconds) else f"{seconds:.1f} s"


def outage_text(seconds: float | None) -> str:
    """Format the longest pause or stall that some settings survive."""
    if seconds is None:
        return "not measured"
    return f"{seconds:g} s" if seconds else f"under {OUTAGE_MIN:g} s"


def changes_text(targets: Targets, timings: Timings) -> str:
    """Describe how timings differ from the current ones, such as `probe_interval 500ms`."""
    if timings.profile != targets.profile:
        return f"profile {timings.profile}"
    own = targets.definition.own_names(timings.changes_from(targets.current))
    return (
        ", ".join(f"{name} {value_text(value)}" for name, value in own.items()) or targets.baseline
    )


def value_text(value: object) -> str:
    return duration_text(value) if isinstance(value, float) else str(value)


def conclusion(search: SettingsSearch, unknown: Mapping[str, str]) -> Iterator[str]:
    """Yield the sentences. `unknown` explains each target that the simulation cannot decide."""
    targets, best, current = search.targets, search.best, search.current
    name = "current settings" if targets.baseline == "current" else "default settings"
    if search.state == "interrupted":
        yield "Interrupted; this is the best result so far."
    elif search.state == "time is over":
        yield "Time limit reached; this is the best result so far. Raise --time to continue."
    if not targets.has_target:
        flags = "--detect-within, --false-positives or --bandwidth"
        if targets.tunable:
            yield f"These are the figures of the {name}. To search for better ones, add {flags}."
        return
    if best.unmet:
        yield from _no_solution(search, name)
        return
    yield from dict.fromkeys(unknown.values())
    met = "the targets as far as they can be checked" if unknown else "all targets"
    if targets.scenario is not None:
        effects = "no flap or election" if targets.has_servers else "no flap"
        effects += " and no running client marked down" if targets.has_clients else ""
        met += f", with {effects} in {plural(len(best.runs), 'run')} of the scenario"
    if best is not current:
        yield f"The recommended settings meet {met}."
        yield from (text for _, text in sorted(_side_effects(current, best), reverse=True))
        if not search.is_exhaustive:
            yield "A smaller change may also meet them."
    elif best.is_complete:
        yield f"The {name} meet {met}{'' if unknown else ': keep them'}."
    yield from _margin(best)
    yield from _failures(best, "these settings")


def _failures(scorecard: Scorecard, name: str) -> Iterator[str]:
    """Yield a sentence for each step or check of the scenario that has failed in a run."""
    failed = Counter(check for run in scorecard.runs for check in set(run.failed_checks))
    for check, count in sorted(failed.items()):
        runs = f"{count} of {plural(len(scorecard.runs), 'run')}"
        yield f"With {name}, `{check}` in the scenario fails in {runs}."


def _no_solution(search: SettingsSearch, name: str) -> Iterator[str]:
    targets, current = search.targets, search.current
    count = f" among the {len(search.tried)} tried" if len(search.tried) > 1 else ""
    if held := search.unconfirmed:
        changes = changes_text(targets, held.timings)
        yield f"No settings are confirmed yet, but one candidate has passed so far: {changes}."
    elif search.is_exhaustive:
        yield f"No settings{count} meet all targets, so there is nothing to deploy."
    else:
        yield f"No settings{count} have met all targets yet."
    yield f"With the {name}, {listed([MISSES[one] for one in current.unmet])}."
    if CHECKS in current.unmet:
        yield from _failures(current, f"the {name}")
    if "false-positives" in current.unmet and not current.figures().failed_trials:
        yield "The false positive target may be met, but the trials cannot confirm it."
    if search.state != "complete":
        return
    tried = [one for one in search.tried.values() if one.runs or any(one.results.values())]
    for target, effect in (
        (FLAPS, "the flaps"),
        (LEADER_CHANGES, "the elections"),
        ("false-positives", "enough false positives"),
    ):
        is_unavoidable = tried and all(target in one.unmet for one in tried)
        if is_unavoidable and (faults := _faults(tried, target)):
            yield f"No setting prevents {effect}: remove {faults}."
    for number, one in enumerate(search.shown[1:] if targets.tunable else (), 1):
        if one.unmet:
            yield f"With option {number}, {listed([MISSES[target] for target in one.unmet])}."


def _faults(tried: list[Scorecard], target: str) -> str:
    """Name the faults behind the misses of the settings that come closest to a target."""
    calmest = min(tried, key=lambda one: one.instability)
    names: list[str] = []
    for run in calmest.runs:
        names += run.flaps if target == FLAPS else run.elections
    for cause, results in calmest.results.items():
        names += [CAUSES.get(cause.kind, "the stalls") for one in results if one.failure_events]
    ranked = [name for name, _ in Counter(filter(None, names)).most_common()]
    return abbreviated(ranked, FAULTS_MAX) if ranked else ""


def _side_effects(current: Scorecard, best: Scorecard) -> Iterator[tuple[float, str]]:
    """Yield a sentence for each figure that changes, with the factor by which it gets worse."""
    old, new, targets = current.figures(), best.figures(), best.targets
    changed = best.timings.changes_from(current.timings).keys()
    times = {}
    if best.timings.profile != current.timings.profile or changed - _SERVER_SETTINGS:
        times["Detecting a crash"] = attrgetter("typical_detection", "detection")
    if "raft_multiplier" in changed and old.failover and new.failover:
        times["Replacing a dead leader"] = attrgetter("typical_failover", "failover")
    for what, read in times.items():
        (was, slowest_was), (typical, slowest) = read(old), read(new)
        if not 1 / NOTICEABLE < typical / was < NOTICEABLE:
            text = f"{what} typically takes {time_text(typical)} instead of {time_text(was)}, and"
            text += f" at the slowest {time_text(slowest)} instead of {time_text(slowest_was)}."
            yield typical / was, text
    for kind, seconds in best.survives.items():
        before = current.survives.get(kind, 0.0)
        if (factor := before / (seconds or OUTAGE_MIN)) > NOTICEABLE:
            least = "at least " if kind == "stall" and before == old.longest_pause else ""
            text = f"The longest {kind} that the cluster tolerates falls from"
            yield factor, f"{text} {least}{outage_text(before)} to {outage_text(seconds)}."
    if new.bandwidth > NOTICEABLE * old.bandwidth > 0:
        text = (
            f"Idle traffic rises from {old.bandwidth:,.0f} to {new.bandwidth:,.0f} B/s per member."
        )
        yield new.bandwidth / old.bandwidth, text
    if later := best.timings.heartbeat_grace - current.timings.heartbeat_grace:
        factor = best.timings.heartbeat_grace / current.timings.heartbeat_grace
        yield factor, f"A dead client is marked down {later:g} s later."
    is_unlimited = targets.false_positives is None and targets.scenario is None
    if is_unlimited and new.failed_trials and new.false_positives > old.false_positives:
        factor = new.false_positives / old.false_positives if old.false_positives else math.inf
        text = f"False positives rise to about {rounded(new.false_positives * MONTH)} a month;"
        yield factor, f"{text} limit them with --false-positives."


def _margin(best: Scorecard) -> Iterator[str]:
    targets = best.targets
    for kind, seconds in best.survives.items():
        if yours := longest_outage(targets, kind):
            survive = f"up to {seconds:g} s" if seconds else outage_text(seconds)
            risk = "" if seconds >= yours.length else ", so some may still cause a flap"
            yield f"They survive {kind}s of {survive}; your longest was {yours.length:g} s{risk}."
