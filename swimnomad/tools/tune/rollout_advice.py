"""The answer of `tune` for a rollout, in the user's terms: patches and configuration."""

from __future__ import annotations

import json
from collections.abc import Iterator

import msgspec
from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.base.prose import listed, plural
from swimnomad.products.product import Product
from swimnomad.products.syntax import hcl_lines
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.spec.settings import setting_texts
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.report.markup import document, tag
from swimnomad.tools.report.overview import table
from swimnomad.tools.sweep.tradeoff import sweep_style
from swimnomad.tools.tune.rollout_search import Procedure, RolloutChoice, Trial


class RolloutAdvice(Value, frozen=True):
    """What to change before a rollout."""

    product: str
    is_safe: bool = msgspec.field(name="safe")
    conclusion: tuple[str, ...]
    commands: tuple[str, ...]
    """The kubectl commands that make the change, in order."""
    configuration: str
    """What to add to the product's configuration."""
    notes: tuple[str, ...]
    current: Trial
    recommended: Trial
    candidates: tuple[Trial, ...]


def advise(
    scenario: Scenario, choice: RolloutChoice, rolled: RolledWorkload | None
) -> RolloutAdvice:
    """Return the advice for the result of a search. `rolled` is the workload, on Kubernetes."""
    product, old = scenario.cluster.definition, choice.current.procedure
    new = choice.recommended.procedure
    configuration = product.render(new.settings, scenario.cluster.profile) if new.settings else ""
    if new.leaves and not old.leaves and product.shutdown.setting:
        configuration += hcl_lines({product.shutdown.setting: True})
    notes = (
        [] if choice.is_complete else ["The search was stopped; this is the best result so far."]
    )
    if configuration and choice.current.unsafe_runs:
        new, note = _first_rollout(choice)
        notes.append(note)
    if rolled is not None and new != old:
        notes += _workload_notes(rolled, old, new)
    return RolloutAdvice(
        product=product.name,
        is_safe=choice.recommended.is_safe,
        conclusion=tuple(_conclusion(product, choice)),
        commands=tuple(_commands(rolled, old, new)) if rolled else (),
        configuration=configuration,
        notes=(*notes, *scenario.notes),
        current=choice.current,
        recommended=choice.recommended,
        candidates=choice.candidates,
    )


def _conclusion(product: Product, choice: RolloutChoice) -> Iterator[str]:
    current, best = choice.current, choice.recommended
    if best is current and best.is_safe:
        yield f"Keep the rollout as it is: {_outcome(best)}."
    else:
        yield f"As it is, {_outcome(current)}."
        if not best.is_safe:
            yield "No procedure was found that is safe in every run."
        if best is not current:
            yield f"With {_changes(product, current, best)}, {_outcome(best)}."
    for other in choice.alternatives:
        if other is not current:
            yield f"Alternatively, with {_changes(product, current, other)}, {_outcome(other)}."
        if "raft_multiplier" in other.procedure.settings:
            yield "The price of that setting is that shorter stalls cause an election too."


def _changes(product: Product, current: Trial, trial: Trial) -> str:
    """Say how a procedure differs from the current one."""
    old, new = current.procedure, trial.procedure
    parts = [f"a pause of {new.pause_s:g} s"] if new.pause_s != old.pause_s else []
    parts += ["a graceful leave"] if new.leaves and not old.leaves else []
    parts += [f"a grace period of {new.grace_s:g} s"] if new.grace_s != old.grace_s else []
    parts += (f"{name} = {text}" for name, text in setting_texts(product, new.settings).items())
    return listed(parts)


def _outcome(trial: Trial) -> str:
    runs, failed = plural(trial.runs, "run"), trial.failed_runs
    failures = f" or fail a check ({failed} of them)" if failed else ""
    if trial.median_outage_s is None or trial.worst_outage_s is None:
        if trial.is_safe:
            return f"no live node is marked failed in {runs}"
        return f"{trial.unsafe_runs} of {runs} have a flap{failures}"
    median, worst = show_seconds(trial.median_outage_s), show_seconds(trial.worst_outage_s)
    outage = f"writes stop for {median} in the median run, and for {worst} in the worst"
    if trial.is_safe:
        return f"the quorum holds in all {runs}, and {outage}"
    return f"{trial.unsafe_runs} of {runs} lose the quorum{failures}: {outage}"


def _commands(rolled: RolledWorkload, old: Procedure, new: Procedure) -> Iterator[str]:
    workload = rolled.workload

    def patch(spec: dict[str, object]) -> str:
        text = json.dumps({"spec": spec})
        return rolled.namespace.kubectl("patch", workload.resource, f"--patch={text}")

    pod: dict[str, object] = {}
    if new.pause_s != old.pause_s and rolled.has_min_ready:
        yield patch({"minReadySeconds": round(new.pause_s - rolled.stop_delay)})
    elif new.pause_s != old.pause_s:
        probe: dict[str, object] = {"initialDelaySeconds": round(new.pause_s)}
        if not workload.has_readiness_probe:
            probe["tcpSocket"] = {"port": workload.gossip_port}
        pod["containers"] = [{"name": workload.container, "readinessProbe": probe}]
    if new.grace_s != old.grace_s:
        pod["terminationGracePeriodSeconds"] = round(new.grace_s + rolled.stop_delay)
    if pod:
        yield patch({"template": {"spec": pod}})


def _first_rollout(choice: RolloutChoice) -> tuple[Procedure, str]:
    """Return the procedure for the rollout that applies a new configuration, and a note on it."""
    old, new = choice.current.procedure, choice.recommended.procedure
    note = "The rollout that applies the new configuration still stops nodes that have the old one."
    for trial in choice.alternatives:
        if trial.procedure == replace(old, pause_s=trial.procedure.pause_s):
            pause = max(trial.procedure.pause_s, new.pause_s)
            note += f" It needs a pause of {pause:g} s, and later ones {new.pause_s:g} s."
            return replace(new, pause_s=pause), note
    return new, f"{note} No pause makes it safe, so plan for an outage."


def _workload_notes(rolled: RolledWorkload, old: Procedure, new: Procedure) -> Iterator[str]:
    if not rolled.has_min_ready and new.pause_s != old.pause_s:
        yield (
            "This Kubernetes ignores `minReadySeconds` here, so the pause is a delay of the"
            " readiness probe. That patch starts a rollout, which already has the pause."
        )
    if new.grace_s != old.grace_s:
        yield "Changing the grace period starts a rollout, whose pods still have the old one."
    yield "If Helm or an operator manages the workload, make the change there too."


def trial_rows(product: Product, advice: RolloutAdvice) -> list[list[str]]:
    """Return a table of all procedures that were tried, starting with its headings."""
    has_raft = advice.current.median_outage_s is not None
    outages = ["Median outage", "Worst"] if has_raft else ["Flaps per run"]
    rows = [["Pause", "Stop", "Unsafe runs", *outages, "Duration", ""]]
    for trial in advice.candidates:
        procedure = trial.procedure
        seconds = (trial.median_outage_s or 0.0, trial.worst_outage_s or 0.0)
        remarks = [
            f"{key} = {text}" for key, text in setting_texts(product, procedure.settings).items()
        ]
        remarks += ["current"] if trial is advice.current else []
        remarks += ["recommended"] if trial is advice.recommended and advice.is_safe else []
        rows.append(
            [
                f"{procedure.pause_s:g} s",
                "leave" if procedure.leaves else "no leave",
                f"{trial.unsafe_runs} of {trial.runs}",
                *(map(show_seconds, seconds) if has_raft else [f"{trial.flaps_per_run:.3g}"]),
                show_seconds(trial.duration_s),
                ", ".join(remarks),
            ]
        )
    return rows


def rollout_page(product: Product, advice: RolloutAdvice) -> str:
    """Return the advice as a self-contained HTML report."""
    title = f"A rollout of {product.title}"
    headings, *rows = trial_rows(product, advice)
    changes = "".join(f"{command}\n" for command in advice.commands) + advice.configuration
    return document(
        title,
        sweep_style(),
        tag("h1", title),
        *(tag("p", sentence, class_="conclusion") for sentence in advice.conclusion),
        tag("pre", changes) if changes else None,
        table(headings, rows),
        tag("h2", "Assumptions and limits"),
        tag("ul", *(tag("li", note) for note in advice.notes)),
    )
