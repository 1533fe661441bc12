"""Terminal output of `swimnomad diagnose`. All text from the logs is escaped."""

import os
import re
import shlex
import textwrap
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import click

from swimnomad.base.prose import plural, shortened
from swimnomad.base.texts import printable
from swimnomad.cli.common.output import TEXT_WIDTH, echo_line, echo_table, echo_wrapped
from swimnomad.tools.diagnose import descriptions
from swimnomad.tools.diagnose.alternatives import advice_for, main_alternatives
from swimnomad.tools.diagnose.diagnosis import Diagnosis
from swimnomad.tools.diagnose.findings import Finding, Repair, Unexplained
from swimnomad.tools.diagnose.incident import is_reproducible
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.state.result import Assessment
lazy from swimnomad.tools.diagnose.reproduction import Reproduction

FINDINGS_MAX = 10
GROUPS_MAX = 10
STEPS_MAX = 50
_MESSAGE_MAX = 200
_LABEL_WIDTH_MAX = 30


def echo_diagnosis(
    diagnosis: Diagnosis, *, suggests_scenario: bool, all_repairs: bool = False
) -> None:
    """Print the current state, any outage, each finding, other warnings, and what was read."""
    logged = diagnosis.findings
    if state := diagnosis.state:
        logged = logged[len(state.findings) :]
        _echo_state(state, all_repairs=all_repairs)
        if diagnosis.clusters:
            click.echo("From the logs:\n")
    if outages := descriptions.outages(logged):
        for sentence in outages[:FINDINGS_MAX]:
            echo_wrapped(sentence)
        click.echo()
    echo_findings(logged)
    if diagnosis.clusters and not logged:
        echo_wrapped(descriptions.without_findings(diagnosis))
        click.echo()
    for sentence in descriptions.doubts(diagnosis):
        echo_wrapped(sentence)
        click.echo()
    groups = diagnosis.unexplained
    # In a short excerpt, explain the harmless lines too.
    shown = [group for group in groups if not group.is_harmless or diagnosis.lines <= GROUPS_MAX]
    if shown and logged:
        click.echo("Other warnings and errors:\n")
    for group in shown[:GROUPS_MAX]:
        _echo_group(group)
    if (more := len(shown) - GROUPS_MAX) > 0:
        echo_wrapped(f"{plural(more, 'more kind')} of warning not shown; --json lists all.")
    _echo_harmless(groups[len(shown) :])
    for sentence in descriptions.coverage(diagnosis):
        echo_wrapped(sentence)
    incidents = diagnosis.clusters[0].findings if diagnosis.clusters else ()
    if suggests_scenario and any(map(is_reproducible, incidents)):
        echo_wrapped(
            "To reproduce the incident in the simulator, add --save-scenario incident.yaml."
        )


def _echo_state(state: Assessment, *, all_repairs: bool) -> None:
    """Print the verdict, and then the findings or what was checked."""
    for paragraph in (descriptions.verdict_text(state), *descriptions.invariant_texts(state)):
        echo_wrapped(paragraph)
        click.echo()
    if len(state.findings) == 1 and state.faults:  # The verdict has its summary.
        _echo_details(state.findings[0], all_repairs=all_repairs)
        click.echo()
    else:
        echo_findings(state.findings, all_repairs=all_repairs)


def _echo_group(group: Unexplained) -> None:
    example = group.example
    echo_line(f"  {_message(example)}")
    rating = "; harmless" if group.is_harmless else ""
    where = f"{descriptions.origin(group)}, first at {example.file}:{example.line}{rating}."
    for text in (where, group.meaning or "This message is not in the catalog.", group.check):
        if text:
            echo_wrapped(text, indent="    ")
    click.echo()


def _echo_harmless(groups: Sequence[Unexplained]) -> None:
    if not groups:
        return
    click.echo("Harmless, or limited to a start or a planned stop:")
    counts: Counter[str] = Counter()
    for group in groups:
        counts[group.message] += group.count
    for message, count in counts.most_common(GROUPS_MAX):
        echo_line(f"  {count:>5,}  {message[:_MESSAGE_MAX]}")
    if (more := len(counts) - GROUPS_MAX) > 0:
        click.echo(f"  and {plural(more, 'more kind')}; --json lists all")
    click.echo()


def _message(event: LogEvent) -> str:
    return shortened(descriptions.message_of(event), _MESSAGE_MAX)


def echo_findings(findings: Sequence[Finding], *, all_repairs: bool = False) -> None:
    """Print the most important findings, each followed by an empty line."""
    for number, finding in enumerate(findings[:FINDINGS_MAX], 1):
        label = f"{number}. " if len(findings) > 1 else ""
        echo_wrapped(label + descriptions.headline(finding))
        click.echo()
        _echo_details(finding, all_repairs=all_repairs)
        click.echo()
    if (more := len(findings) - FINDINGS_MAX) > 0:
        echo_wrapped(f"{plural(more, 'more finding')} not shown; --json lists all.")


def _echo_details(finding: Finding, *, all_repairs: bool) -> None:
    """Print what to do, and then why."""
    repairs = finding.repairs if all_repairs else main_alternatives(finding.repairs)
    for repair in repairs:
        _echo_repair(repair)
        click.echo()
    advice = advice_for(finding, repairs)
    if len(repairs) < len(finding.repairs):
        advice.insert(0, f"For the steps of all {len(finding.repairs)} cases, add --all-repairs.")
    if advice and not repairs:
        click.echo(f"  {descriptions.advice_title(finding)}:")
    for sentence in advice:
        echo_wrapped(f"- {sentence}", indent="  " if repairs else "    ")
    if advice:
        click.echo()
    _echo_cause(finding)


def _echo_cause(finding: Finding) -> None:
    echo_wrapped(f"Cause: {', '.join(descriptions.facts(finding))}", indent="  ")
    if finding.impact:
        echo_wrapped(f"Impact: {finding.impact.summary}.", indent="  ")
    label, others = descriptions.possible_causes(finding)
    if others:
        echo_wrapped(f"{label}: {others}", indent="  ")
    if finding.decide:
        echo_wrapped(f"To decide: {finding.decide}", indent="  ")
    directory = _long_directory([event.file for event in finding.evidence])
    echo_line(f"  Evidence{f' in {directory}' if directory else ''}:")
    places = [f"{event.file.removeprefix(directory)}:{event.line}" for event in finding.evidence]
    for place, event in zip(places, finding.evidence, strict=True):
        writer = "" if event.writer in place else f"[{event.writer}] "
        echo_line(f"    {place.ljust(max(map(len, places)))}  {writer}{_message(event)}")
    writers: dict[str, list[str]] = {}
    for observation in finding.observations:
        writers.setdefault(observation.text, []).append(observation.writer)
    labels = {text: ", ".join(names) for text, names in writers.items()}
    width = min(max(map(len, labels.values()), default=0), _LABEL_WIDTH_MAX)
    for text, label in labels.items():
        echo_line(f"    {label.ljust(width)}  {text}")
    if meaning := descriptions.meaning_of(finding):
        echo_wrapped(f"Meaning: {meaning}", indent="  ")


def _echo_repair(repair: Repair) -> None:
    """Print a repair. Commands and files are never wrapped, so that they can be copied."""
    echo_wrapped(descriptions.repair_title(repair), indent="  ")
    steps = repair.steps[:STEPS_MAX]
    nodes = [shlex.quote(step.node) for step in steps]  # A whole line may be pasted.
    width = max(map(len, nodes))
    for node, step in zip(nodes, steps, strict=True):
        where, text = f"    on {node.ljust(width)}  ", descriptions.step_text(step)
        if step.action == "manual":
            first, *rest = _wrapped(text, max(TEXT_WIDTH - len(where), 40))
        else:
            first, *rest = text, *([step.content] if step.content else [])
        echo_line(where + first)
        for line in rest:
            echo_line(" " * len(where) + line)
    if (more := len(repair.steps) - STEPS_MAX) > 0:
        click.echo(f"    {plural(more, 'more step')} not shown; --json lists all.")


def _wrapped(text: str, width: int) -> list[str]:
    """Wrap an instruction, but not its parts in backticks."""
    joined = re.sub("`[^`]*`", lambda code: code[0].replace(" ", "\0"), printable(text))
    lines = textwrap.wrap(joined, width, break_long_words=False, break_on_hyphens=False)
    return [line.replace("\0", " ") for line in lines]


def _long_directory(files: list[str]) -> str:
    """Return the files' common directory if it would push the messages off the screen."""
    for parent in Path(files[0]).parents if files else ():
        prefix = f"{parent}{os.sep}"
        if all(file.startswith(prefix) for file in files):
            return prefix if len(prefix) > 20 else ""
    return ""


def echo_reproduction(reproduction: Reproduction, path: Path) -> None:
    """Print the logged and simulated symptoms side by side, and whether settings can help."""
    incident = reproduction.incident
    size = plural(len(incident.names), "node")
    click.echo()
    echo_wrapped(f"Scenario {path}: {size}, default settings of {incident.product.title}.")
    for note in incident.notes:
        echo_wrapped(f"Note: {note}")
    click.echo()
    rows = [(row.name, f"{row.logged:,}", row.simulated_range) for row in reproduction.symptoms]
    if rows:
        echo_table(("Symptom", "Logged", f"Simulated ({plural(reproduction.runs, 'run')})"), rows)
        click.echo()
    echo_wrapped(reproduction.remedy)
    if reproduction.tune_command:
        echo_line(f"  {reproduction.tune_command}")
