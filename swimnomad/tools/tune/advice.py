"""The result of a search: the recommended settings, their figures and the limits of those."""

import json
import math
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec

from swimnomad.base.prose import abbreviated, listed, plural
from swimnomad.base.values import Value
from swimnomad.products.product import Profile
from swimnomad.scenario.facts.events import Outcome
from swimnomad.scenario.files.writing import written_value
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.settings import SETTING_KINDS
from swimnomad.scenario.spec.units import show_seconds, write_duration
from swimnomad.tools.tune.conclusion import conclusion
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.scorecard import CHECKS, FLAPS, STEPS, Figures, Scorecard
from swimnomad.tools.tune.search import SearchState, SettingsSearch
from swimnomad.tools.tune.targets import MONTH, PERIODS, UNSEEN_FRACTION_MAX, Targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import longest_outage

TRIAL_NAMES = {"burst": "loss burst", "suspicion": "failed probe"}


class Option(Value, frozen=True):
    """A set of gossip settings and its measured results.

    Attributes:
        name: `recommended`, `current`, `defaults`, a profile, `option 1` or `candidate`.
        timings: The settings.
        figures: The results; infinite and unknown values are null in JSON.
        unmet: Names of the targets that these settings miss, or that could not be confirmed.
        is_rough: Whether the search was stopped before these settings had all their runs.
        storm_members: The cluster size in the trials of cluster-wide stalls and loss bursts.
        unknown: The `unmet` targets that are not known to be missed.
    """

    name: str
    timings: Timings
    figures: Figures
    unmet: tuple[str, ...]
    is_rough: bool
    storm_members: int
    unknown: tuple[str, ...] = ()


class Advice(Value, frozen=True):
    """The settings recommended for a product on a network.

    Attributes:
        profile: The recommended timing profile.
        targets: The user's product, network and targets.
        options: The recommended settings first and, if they differ, the current ones last. If no
            settings meet the targets, the current ones are recommended, and the trade-offs follow.
        notes: The `conclusion`, then the assumptions and limits of the figures.
        runs: Number of simulated runs.
        state: Whether the search finished, reached its time limit or was interrupted.
        backend: `model` if the large-cluster model was used, otherwise `sim`.
        keep: Whether the recommended settings are the current ones.
        changes: The settings to change, under swimnomad's names.
        configuration: The changes in the product's syntax; empty if there are none.
        conclusion: The answer, its price and its margin, in sentences.
        candidates: All simulated settings. Most have only a few runs.
        commands: The commands that repeat the cited runs of a scenario, by what each shows.
        outcome: Whether the recommended settings meet all targets or miss one, or that is unknown.
    """

    profile: Profile
    targets: Targets
    options: tuple[Option, ...]
    notes: tuple[str, ...]
    runs: int
    state: SearchState
    backend: str
    keep: bool
    changes: dict[str, object]
    configuration: str
    conclusion: tuple[str, ...] = ()
    candidates: tuple[Option, ...] = ()
    commands: dict[str, str] = msgspec.field(default_factory=dict)
    outcome: Outcome = "unknown"

    @property
    def recommended(self) -> Option:
        """The recommended settings and their results."""
        return self.options[0]

    def to_json(self) -> bytes:
        """Encode the advice as JSON, with NaN and infinity as null, and a scenario as its name."""
        name = self.targets.scenario and self.targets.scenario.name
        targets = msgspec.structs.replace(self.targets, scenario=name)
        return msgspec.json.encode(msgspec.structs.replace(self, targets=targets))


def advice_of(search: SettingsSearch) -> Advice:
    """Return the best result so far. The current settings must have been evaluated."""
    targets, shown = search.targets, search.shown
    names = {search.current: targets.baseline, shown[0]: "recommended"}
    for number, one in enumerate([one for one in shown if one not in names], 1):
        names[one] = f"option {number}" if targets.tunable else f"profile {one.timings.profile}"
    options = tuple(_option(one, search, names[one]) for one in shown)
    best = shown[0].timings
    changes = best.changes_from(targets.timings_of(best.profile))
    keep = shown[0] is search.current
    answer = tuple(conclusion(search, _unknown_targets(shown[0], search)))
    unmet, unknown = options[0].unmet, options[0].unknown
    notes = (
        *answer,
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
        configuration="" if keep else targets.definition.render(changes, best.profile),
        conclusion=answer,
        commands={
            f"{row_name(option, targets)}, {what}": _command(search, one, number)
            for one, option in zip(shown, options, strict=True)
            for what, number in _cited_runs(one).items()
            if targets.scenario_file
        },
        candidates=tuple(
            _option(one, search, names.get(one, "candidate"))
            for one in search.tried.values()
            if one.is_usable
        ),
        outcome="failed" if unmet != unknown else "unknown" if unknown else "passed",
    )


def _cited_runs(scorecard: Scorecard) -> dict[str, int]:
    """Return the first run that shows each kind of failure or, if none has any, the first run."""
    cited: dict[str, int] = {}
    for number, run in enumerate(scorecard.runs):
        effects = {
            "a flap": run.flaps,
            "an election": run.elections,
            "a client down": run.clients_down,
        }
        shown = [what for what, found in effects.items() if found and run.is_unstable]
        for what in (*shown, *(f"`{check}` fails" for check in run.failed_checks)):
            cited.setdefault(what, number)
    return cited or ({"the first run": 0} if scorecard.runs else {})


def _command(search: SettingsSearch, scorecard: Scorecard, number: int) -> str:
    """Return the command that repeats one of the runs of the user's scenario."""
    given, ran = search.targets.scenario, search.trials_of(scorecard).given()
    assert given is not None
    changes = {
        f"cluster.overrides.{name}": written_value(value, SETTING_KINDS[name])
        for name, value in ran.cluster.overrides.items()
        if value != given.cluster.overrides.get(name)
    }
    # Overrides apply to the WAN pool only if it is selected explicitly.
    if ran.cluster.profile != given.cluster.profile or ran.cluster.is_wan_pool:
        changes["cluster.profile"] = ran.cluster.profile
    for key in ("settle", "duration"):
        if getattr(ran, key) != getattr(given, key):
            changes[key] = write_duration(getattr(ran, key))
    words = ["swimnomad", "run", search.targets.scenario_file]
    words += (
        ["--skip-idle"] if capabilities(search.backend).skips_idle else ["--on", search.backend]
    )
    for key, value in changes.items():
        words += ["--set", f"{key}={value if isinstance(value, str) else json.dumps(value)}"]
    return shlex.join([*words, "--seed", str(search.run_seed(number))])


def _option(scorecard: Scorecard, search: SettingsSearch, name: str) -> Option:
    unmet = tuple(dict.fromkeys((*scorecard.unmet, *_unknown_targets(scorecard, search))))
    return Option(
        name,
        scorecard.timings,
        scorecard.figures(),
        unmet,
        is_rough=not scorecard.is_complete,
        storm_members=search.trials_of(scorecard).storm_members,
        unknown=tuple(target for target in unmet if target not in scorecard.missed),
    )


def _unknown_targets(scorecard: Scorecard, search: SettingsSearch) -> dict[str, str]:
    """Return the targets that good simulated figures do not prove, each with a sentence on why."""
    targets, product = search.targets, search.targets.definition
    reasons = {}
    if scorecard is search.best and not (scorecard.is_complete or scorecard.missed):
        for target in (*scorecard.ratios(), *([FLAPS] if targets.scenario else [])):
            reasons[target] = "Whether the targets are met is unknown, because runs are missing."
    is_unconfirmed = not targets.is_observed_enough or _is_scaled_down(scorecard, search)
    if targets.false_positives and is_unconfirmed:
        reasons["false-positives"] = "The false positive target is unknown; the notes say why."
    if targets.bandwidth and product.app_gossip:
        reasons["bandwidth"] = (
            f"The bandwidth target is unknown: {product.title} also gossips {product.app_gossip},"
            " and that is not simulated. Measure the traffic of a real member."
        )
    if targets.unsimulated:
        for target in (*scorecard.ratios(), *([FLAPS] if targets.scenario else [])):
            reasons[target] = (
                "Whether the targets are met is unknown, because the configuration has keys that"
                f" are not simulated: {abbreviated(targets.unsimulated)}."
            )
    if STEPS not in scorecard.missed and any(run.has_failed_step for run in scorecard.runs):
        reasons[STEPS] = "Whether the targets are met is unknown, because a step failed in a run."
    if checks := scorecard.unknown_checks:
        reasons[CHECKS] = " ".join(
            f"The check `{name}` is unknown: {text}." for name, text in checks.items()
        )
    return reasons


def _is_scaled_down(scorecard: Scorecard, search: SettingsSearch) -> bool:
    """Return whether the bound rests on cluster-wide disturbances of a smaller cluster."""
    is_smaller = search.trials_of(scorecard).storm_members < search.targets.members
    return is_smaller and any(one.is_of_all and done for one, done in scorecard.results.items())


def _about_product(targets: Targets) -> Iterator[str]:
    product = targets.definition
    title = product.title[0].upper() + product.title[1:]
    if targets.baseline.startswith("profile") and product.name.startswith("consul"):
        yield "These are Consul's settings. Other products have fewer; name yours with --product."
    if not targets.tunable and len(product.profiles) > 1:
        yield f"{title} has no settings for failure detection, only a choice of profile."
    elif not product.settings and targets.tunable:
        others = "Raft and heartbeat timings" if targets.has_clients else "Raft timing"
        yield f"{title} has no gossip settings; only its {others} can be changed."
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
        if targets.false_positives:
            days = 3 / (UNSEEN_FRACTION_MAX * targets.false_positives) / PERIODS["day"]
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
    if capabilities(search.backend).is_approximate:
        yield (
            "Crashes, traffic, pauses and single-member stalls were simulated with the"
            f" large-cluster model, using all {members:,} members."
        )
    if smaller < members and search.targets.scenario is None:
        what = "Cluster-wide stalls and " + (
            "packet loss" if capabilities(search.backend).is_approximate else "bursts"
        )
        remedy = (
            " Use --on sim to simulate them all."
            if capabilities(search.backend).is_exact_simulator
            else ""
        )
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
    yield f"Detection is the median and the slowest of {crashes}."
    if shown[0].failovers:
        yield f"Failover is the same for {plural(len(shown[0].failovers), 'killed leader')}."
    for name, scorecard, option in zip(names, shown, options, strict=True):
        if text := _about_trials(scorecard, option.figures):
            yield f"{name.capitalize()}: {text}"
    if options[0].figures.longest_pause is not None:
        stall, what = longest_outage(targets, "stall"), "The longest pause (of one member)"
        if options[0].figures.longest_stall is not None:
            is_of_all = stall is None or stall.target == ("*",)
            what += f" and stall (of {'the network' if is_of_all else 'one member'})"
        effect = "flap or election" if targets.has_servers else "failure event"
        count = plural(options[0].figures.survival_trials, "trial")
        yield f"{what} caused no {effect} in {count}."
    if targets.scenario is not None:
        yield "Only the scenario's faults were simulated, and rarer flaps remain possible."
        return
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
