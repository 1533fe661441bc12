"""The result of a search: the recommended settings, their figures and the limits of those."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec

from swimnomad.base.names import Value
from swimnomad.scenario.products.product import Profile
from swimnomad.scenario.spec.prose import listed, plural
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.scorecard import Figures, Scorecard
from swimnomad.tools.tune.search import SearchState, SettingsSearch
from swimnomad.tools.tune.targets import MONTH, PERIODS, UNSEEN_FRACTION_MAX, Targets, display_name
from swimnomad.tools.tune.timings import Timings

TRIAL_NAMES = {"burst": "loss burst", "suspicion": "failed probe"}


class Option(Value, frozen=True):
    """A set of gossip settings and its measured results.

    Attributes:
        name: `recommended`, `current`, `defaults` or a profile.
        timings: The settings.
        figures: The results; infinite and unknown values are null in JSON.
        unmet: Names of the targets that these settings miss, or that could not be confirmed.
        is_rough: Whether the search was stopped before these settings had all their runs.
        storm_members: The cluster size in the trials of cluster-wide stalls and loss bursts.
    """

    name: str
    timings: Timings
    figures: Figures
    unmet: tuple[str, ...]
    is_rough: bool
    storm_members: int


class Advice(Value, frozen=True):
    """The settings recommended for a product on a network.

    Attributes:
        profile: The recommended timing profile.
        targets: The user's product, network and targets.
        options: The recommended settings first and, if they differ, the current ones last.
        notes: The conclusion, then the assumptions and limits of the figures.
        runs: Number of simulated runs.
        state: Whether the search finished, reached its time limit or was interrupted.
        backend: `model` if the large-cluster model was used, otherwise `sim`.
        keep: Whether the recommended settings are the current ones.
        changes: The settings to change, under swimnomad's names.
        configuration: Text in the product's syntax: the changes if the user gave a configuration,
            otherwise all recommended settings.
    """

    profile: Profile
    targets: Targets = msgspec.field(name="wishes")  # the released JSON key
    options: tuple[Option, ...]
    notes: tuple[str, ...]
    runs: int
    state: SearchState
    backend: str
    keep: bool
    changes: dict[str, object]
    configuration: str

    @property
    def recommended(self) -> Option:
        """The recommended settings and their results."""
        return self.options[0]

    def to_json(self) -> bytes:
        """Encode the advice as JSON, with NaN and infinity as null."""
        return msgspec.json.encode(self)


def advice_of(search: SettingsSearch) -> Advice:
    """Return the best result so far. The current settings must have been evaluated."""
    targets, shown = search.targets, search.shown
    options = tuple(_option(one, search, is_best=one is shown[0]) for one in shown)
    best = shown[0].timings
    changes = best.changes_from(targets.timings_of(best.profile))
    keep = shown[0] is search.current
    printed = changes
    if targets.baseline != "current":
        common = best.common_settings
        printed = {**{name: common[name] for name in targets.tunable if name in common}, **changes}
    notes = (
        *_conclusion(shown[0], options[0], search),
        *targets.assumptions,
        *_about_product(targets),
        *_about_observation(targets, options[0].figures),
        *_about_size(shown[0], search),
        *_about_figures(shown, options, targets),
    )
    return Advice(
        profile=best.profile,
        targets=targets,
        options=options,
        notes=notes,
        runs=search.runs,
        state=search.state,
        backend=search.backend,
        keep=keep,
        changes=changes,
        configuration=(
            targets.definition.render(printed, best.profile) if printed or not keep else ""
        ),
    )


def _option(scorecard: Scorecard, search: SettingsSearch, *, is_best: bool) -> Option:
    targets = search.targets
    name = f"profile {scorecard.timings.profile}"
    if is_best or scorecard is search.current:
        name = "recommended" if is_best else targets.baseline
    unmet = scorecard.unmet
    is_unconfirmed = not targets.is_observed_enough or _is_scaled_down(scorecard, search)
    if targets.false_verdicts and is_unconfirmed and "false-verdicts" not in unmet:
        unmet = (*unmet, "false-verdicts")
    return Option(
        name,
        scorecard.timings,
        scorecard.figures(),
        unmet,
        is_rough=not scorecard.is_complete,
        storm_members=search.trials_of(scorecard).storm_members,
    )


def _is_scaled_down(scorecard: Scorecard, search: SettingsSearch) -> bool:
    """Return whether the bound rests on cluster-wide disturbances of a smaller cluster."""
    is_smaller = search.trials_of(scorecard).storm_members < search.targets.members
    return is_smaller and any(one.is_of_all and done for one, done in scorecard.results.items())


def _conclusion(best: Scorecard, option: Option, search: SettingsSearch) -> Iterator[str]:
    targets, is_current = search.targets, best is search.current
    current = "current settings" if targets.baseline == "current" else "default settings"
    if search.state == "interrupted":
        yield "Interrupted; this is the best result so far."
    elif search.state == "time is over":
        yield "Time limit reached; this is the best result so far. Raise --time to continue."
    if not targets.has_target:
        flags = "--detect-within, --false-positives or --bandwidth"
        if targets.tunable:
            yield f"These are the figures of the {current}. To search for better ones, add {flags}."
        return
    met = "all targets" if not option.unmet else "the targets as far as they can be checked"
    if not best.unmet and is_current:
        yield f"The {current} meet {met}: keep them."
    elif not best.unmet:
        yield f"The recommended settings meet {met}."
    else:
        missed = listed([display_name(name) for name in best.unmet])
        if is_current:
            yield f"The {current} miss {missed}."
            if targets.tunable and best.improvable and search.state == "complete":
                yield "No other settings were found to do better."
        else:
            yield f"The recommended settings come closest, but still miss {missed}."
        if "false-verdicts" in best.unmet and not option.figures.failed_trials:
            yield "The false positive target may be met, but the trials cannot confirm it."
        if len(best.ratios()) > 1 and not targets.probes_fixed and search.state == "complete":
            yield "The targets compete: relax one, and the others become easier to meet."


def _about_product(targets: Targets) -> Iterator[str]:
    product = targets.definition
    title = product.title[0].upper() + product.title[1:]
    if targets.baseline.startswith("profile") and product.name.startswith("consul"):
        yield "These are Consul's settings. Other products have fewer; name yours with --product."
    if not targets.tunable and len(product.profiles) > 1:
        yield f"{title} has no settings for failure detection, only a choice of profile."
    elif not targets.tunable:
        yield f"{title} has no gossip settings; the table shows what its fixed timings do."
    elif "probe_interval" not in targets.tunable:
        yield f"{title} has fixed probe and suspicion timings, which limit the speed of detection."


def _about_observation(targets: Targets, figures: Figures) -> Iterator[str]:
    """Explain what the measurement of the network cannot exclude."""
    observed = targets.network.observed
    if observed is None:
        return
    if not targets.unseen_rate:
        yield (
            "The measurement of the network cannot show stalls, so the false positive rate"
            " excludes them. Measure with ping to include them."
        )
    else:
        count = float(f"{targets.unseen_rate * MONTH:.3g}")
        start = f"The network was observed for {show_seconds(observed.seconds)}"
        allows = f"allows about {count:,.10g} stalls a month that are longer than any seen"
        if targets.is_observed_enough:
            yield f"{start}, which {allows}; the bound includes them."
            return
        yield f"{start}, which cannot support a monthly figure: it {allows}."
        if targets.false_verdicts:
            days = 3 / (UNSEEN_FRACTION_MAX * targets.false_verdicts) / PERIODS["day"]
            needed = plural(math.ceil(days), "day")
            yield f"Confirming the false positive target takes a measurement of at least {needed}."
        described = (figures.false_positives_max - targets.unseen_rate) * MONTH
        yield f"What was observed causes at most {rounded(max(described, 0.01))} a month."
    if figures.longest_stall is not None:
        yield (
            "Compare the longest stall that the settings survive"
            f" ({figures.longest_stall:g} s) with the worst that you expect."
        )


def _about_size(best: Scorecard, search: SettingsSearch) -> Iterator[str]:
    """Say which figures come from the model or from a smaller cluster."""
    members, smaller = search.targets.members, search.trials_of(best).storm_members
    if search.backend == "model":
        yield (
            "Crashes, traffic, pauses and single-member stalls were simulated with the"
            f" large-cluster model, using all {members:,} members."
        )
    if smaller < members:
        what = "Cluster-wide stalls and " + (
            "packet loss" if search.backend == "model" else "bursts"
        )
        remedy = " Use --on sim to simulate them all." if search.backend == "sim" else ""
        yield (
            f"{what} were simulated with {smaller} members; all {members:,} may have more false"
            f" positives and survive only shorter stalls.{remedy}"
        )


def _about_figures(
    shown: Sequence[Scorecard], options: Sequence[Option], targets: Targets
) -> Iterator[str]:
    """Say what each figure rests on."""
    names = [row_name(one, targets) for one in options]
    counts = [one.figures.crashes for one in options]
    crashes = f"{counts[0]} simulated crashes"
    if len(set(counts)) > 1:
        crashes = listed([f"{n} crashes ({name})" for n, name in zip(counts, names, strict=True)])
    yield f"Detection is the slowest of {crashes}."
    for name, scorecard, option in zip(names, shown, options, strict=True):
        if text := _about_trials(scorecard, option.figures):
            yield f"{name.capitalize()}: {text}"
    if options[0].figures.longest_pause is not None:
        yield (
            "The longest pause (of one member) and stall (of the network) caused no failure event"
            f" in {plural(options[0].figures.survival_trials, 'trial')} each."
        )
    yield "CPU starvation is not modelled; starved nodes are marked failed more often."


def _about_trials(scorecard: Scorecard, figures: Figures) -> str:
    """Describe the trials behind the bound on false positives, if it needs explaining."""
    done: Counter[str] = Counter()
    failed: Counter[str] = Counter()
    for cause, results in scorecard.results.items():
        name = TRIAL_NAMES.get(cause.kind, cause.kind)
        done[name] += len(results)
        failed[name] += sum(one.failure_events > 0 for one in results)
    if figures.failure_events_max is not None:
        counts = [f"{n} of {plural(done[name], name)}" for name, n in failed.items() if n]
        is_weighted = any(one.quantiles != (0, 1) for one in scorecard.results)
        return (
            f"live members were marked failed in {listed(counts)}"
            f"{' (long ones are oversampled)' if is_weighted else ''}. Counting every observer,"
            f" the bound is about {rounded(figures.failure_events_max * MONTH)} failure events a"
            " month."
        )
    if figures.is_counted:
        return ""
    counts = [plural(count, name) for name, count in done.items() if count]
    return (
        f"no live member was marked failed in {listed(counts)}. The 95% bound is extrapolated from"
        " the time that refuted suspicions had left."
    )


def row_name(option: Option, targets: Targets) -> str:
    """Return the name of an option for people, in which unchanged settings keep their name."""
    if option.timings == targets.current:
        return targets.baseline
    return option.name
