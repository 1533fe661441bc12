"""The answer of `tune` for a rollout, in the user's terms: commands and configuration."""

from collections.abc import Iterator
from functools import reduce
from typing import Any

import msgspec
import yaml
from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.base.values import Value
from swimnomad.products.agent_settings import AUTOPILOT_SETTINGS
from swimnomad.products.product import Product
from swimnomad.products.syntax import hcl_lines
from swimnomad.scenario.spec.settings import setting_texts
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.report.markup import document, table, tag, with_code
from swimnomad.tools.sweep.tradeoff import sweep_style
from swimnomad.tools.tune.rollout_changes import WorkloadChanges
from swimnomad.tools.tune.rollout_search import READINESS, Procedure, RolloutChoice, Trial

HARMS_SHOWN = 4
"""The number of harms that are described for an unsafe procedure."""


class RolloutAdvice(Value, frozen=True):
    """What to change before a rollout."""

    product: str
    is_safe: bool | None = msgspec.field(name="safe")
    """Whether the recommended procedure is safe; None if that is unknown."""
    conclusion: tuple[str, ...]
    commands: tuple[str, ...]
    """The kubectl and Helm commands that make the change, in order."""
    configuration: str
    """What to add to the product's configuration."""
    notes: tuple[str, ...]
    current: Trial
    recommended: Trial
    candidates: tuple[Trial, ...]
    values: dict[str, object]
    """The Helm chart's values for the change, by their dotted keys."""
    rollout_commands: tuple[str, ...]
    """The commands that then replace the pods, if that must be done by hand."""

    @property
    def is_configuration_in_values(self) -> bool:
        """Whether the values have the configuration, which is their only text."""
        return any(isinstance(value, str) for value in self.values.values())

    @property
    def values_text(self) -> str:
        """The values as a part of a values file."""
        root: dict[str, Any] = {}
        for key, value in self.values.items():
            *parents, last = key.split(".")
            reduce(lambda block, name: block.setdefault(name, {}), parents, root)[last] = value
        return yaml.safe_dump(root, width=1000) if root else ""


def advise(
    scenario: Scenario, choice: RolloutChoice, changes: WorkloadChanges | None
) -> RolloutAdvice:
    """Return the advice for the result of a search. `changes` is None outside Kubernetes."""
    product, old = scenario.cluster.definition, choice.current.procedure
    new = later = choice.recommended.procedure
    configuration = product.render(new.settings, scenario.cluster.profile) if new.settings else ""
    if new.leaves and not old.leaves and product.shutdown.setting:
        configuration += hcl_lines({product.shutdown.setting: True})
    notes = (
        [] if choice.is_complete else ["The search was stopped; this is the best result so far."]
    )
    if configuration and choice.current.unsafe_runs:
        new, note = _first_rollout(choice)
        notes.append(note)
    if stored := [name for name in new.settings if name in AUTOPILOT_SETTINGS]:
        notes.append(
            f"A running cluster ignores {listed(stored)} in its files. Also set that with"
            " `operator autopilot set-config`."
        )
    if changes is not None and new != old:
        notes += changes.notes(old, new, later, configuration)
    elif new.ready != old.ready:
        notes.append("To wait for the votes, run `cluster status --safe-to-stop` before each stop.")
    best = choice.recommended
    return RolloutAdvice(
        product=product.name,
        is_safe=None if best.is_viable and best.unknown_runs else best.is_viable,
        conclusion=tuple(_conclusion(product, choice, changes)),
        commands=tuple(changes.commands(old, new, configuration)) if changes else (),
        configuration=configuration,
        notes=(*notes, *scenario.notes),
        current=choice.current,
        recommended=choice.recommended,
        candidates=choice.candidates,
        values=changes.values(old, new, configuration) if changes else {},
        rollout_commands=tuple(changes.rollout_commands(old, new, later)) if changes else (),
    )


def _conclusion(
    product: Product, choice: RolloutChoice, changes: WorkloadChanges | None
) -> Iterator[str]:
    current, best = choice.current, choice.recommended

    def difference(trial: Trial) -> str:
        return _difference(product, current.procedure, trial.procedure, changes)

    if best is current and best.is_viable and not best.unknown_runs:
        yield f"Keep the rollout as it is: {_outcome(best)}"
    else:
        yield f"As it is, {_outcome(current)}"
        if not best.is_viable:
            yield "No procedure was found that is safe in every run."
        if best is not current:
            yield f"With {difference(best)}, {_outcome(best)}"
    for other in choice.alternatives:
        if other is not current:
            yield f"Alternatively, with {difference(other)}, {_outcome(other)}"
        if "raft_multiplier" in other.procedure.settings:
            yield "The price of that setting is that shorter stalls cause an election too."


def _difference(
    product: Product, old: Procedure, new: Procedure, changes: WorkloadChanges | None
) -> str:
    """Say how a procedure differs from the current one."""
    parts = [f"a pause of {new.pause_s:g} s"] if new.pause_s != old.pause_s else []
    if new.ready != old.ready:
        parts += [changes.describe_gate(new.ready) if changes else "a wait for each server's vote"]
    parts += ["a graceful leave"] if new.leaves and not old.leaves else []
    parts += [f"a grace period of {new.grace_s:g} s"] if new.grace_s != old.grace_s else []
    parts += (f"{name} = {text}" for name, text in setting_texts(product, new.settings).items())
    return listed(parts)


def _outcome(trial: Trial) -> str:
    """Return whether a procedure is safe, followed by sentences on its worst harms."""
    return " ".join([f"{trial.safety}.", *trial.summary[: 1 if trial.is_viable else HARMS_SHOWN]])


def _first_rollout(choice: RolloutChoice) -> tuple[Procedure, str]:
    """Return the procedure for the rollout that applies a new configuration, and a note on it."""
    old, new = choice.current.procedure, choice.recommended.procedure
    note = "The rollout that applies the new configuration still stops nodes that have the old one."
    for paced in (trial.procedure for trial in choice.alternatives):
        if paced == replace(old, ready=paced.ready) != old:
            note += " So it must wait for each server."
            return replace(new, ready=max(paced.ready, new.ready, key=READINESS.index)), note
        if paced == replace(old, pause_s=paced.pause_s):
            pause = max(paced.pause_s, new.pause_s)
            note += f" It needs a pause of {pause:g} s, and later ones {new.pause_s:g} s."
            return replace(new, pause_s=pause), note
    return new, f"{note} No procedure was found that makes it safe, so plan for an outage."


def trial_rows(product: Product, advice: RolloutAdvice) -> list[list[str]]:
    """Return a table of all procedures that were tried, starting with its headings."""
    has_outages = advice.current.median_outage_s is not None
    outages = ["Median outage", "Worst"] if has_outages else ["Flaps per run"]
    rows = [["Pause", "Stop", "Unsafe runs", *outages, "Duration", ""]]
    for trial in advice.candidates:
        procedure = trial.procedure
        seconds = (trial.median_outage_s or 0.0, trial.worst_outage_s or 0.0)
        remarks = [
            f"{key} = {text}" for key, text in setting_texts(product, procedure.settings).items()
        ]
        if procedure.ready != advice.current.procedure.ready:
            remarks.insert(0, f"ready: {procedure.ready}")
        bound = "≥ " if trial.is_lower_bound else ""
        outage_cells = [bound + show_seconds(outage) for outage in seconds]
        remarks += ["no better"] if trial.cannot_win else []
        remarks += ["current"] if trial is advice.current else []
        remarks += [f"{trial.unknown_runs} unknown"] if trial.unknown_runs else []
        remarks += ["recommended"] if trial is advice.recommended and advice.is_safe else []
        rows.append(
            [
                f"{procedure.pause_s:g} s",
                "leave" if procedure.leaves else "no leave",
                f"{trial.unsafe_runs} of {trial.runs}",
                *(outage_cells if has_outages else [f"{trial.flaps_per_run:.3g}"]),
                show_seconds(trial.duration_s),
                ", ".join(remarks),
            ]
        )
    return rows


def rollout_page(product: Product, advice: RolloutAdvice) -> str:
    """Return the advice as a self-contained HTML report."""
    title = f"A rollout of {product.title}"
    headings, *rows = trial_rows(product, advice)
    commands = (*advice.commands, *advice.rollout_commands)
    changes = "".join(f"{command}\n" for command in commands)
    changes += advice.values_text
    changes += "" if advice.is_configuration_in_values else advice.configuration
    return document(
        title,
        sweep_style(),
        tag("h1", title),
        *(tag("p", *with_code(sentence), class_="conclusion") for sentence in advice.conclusion),
        tag("pre", changes) if changes else None,
        table(headings, rows),
        tag("h2", "Assumptions and limits"),
        tag("ul", *(tag("li", *with_code(note)) for note in advice.notes)),
    )
