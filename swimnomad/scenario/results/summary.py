"""The summary that starts a result in the terminal, the report and the lab.

It has three parts: a headline, a few labelled facts, and notes on what was run and assumed. Each
writer yields clauses with their topics, and `topics.py` alone decides where they appear.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from swimnomad.base.prose import plural, times
from swimnomad.base.texts import printable
from swimnomad.scenario.facts.steps import IneffectiveStep
from swimnomad.scenario.results import (
    deliveries,
    membership,
    queues,
    traffic,
)
from swimnomad.scenario.results.executed import ObservedRun, describe_steps
from swimnomad.scenario.results.reporter import Reporter, Writer
from swimnomad.scenario.results.result import SHORTENED_FAULT, LateStep, Result
from swimnomad.scenario.results.topics import LABELS, Clauses, Topic
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check_context import some
from swimnomad.scenario.steps.base.keywords import word_of

HEADLINE_CLAUSES = 2
INEFFECTIVE_SHOWN_MAX = 3
WRITERS = (
    membership.all_down,
    deliveries.user_events,
    deliveries.queries,
    deliveries.tags,
    traffic.mtu_drops,
    membership.flaps,
    membership.leaves,
    membership.crashes,
    membership.splits,
    membership.convergence,
    membership.end_state,
    membership.symptoms,
    queues.backlogs,
    traffic.rates,
)


def summarize(run: ObservedRun, reporters: Sequence[Reporter]) -> Result:
    """Return the run's result with its summary."""
    writers = (_errors, *_writers(run, reporters))
    clauses = [(topic, printable(text)) for write in writers for topic, text in write(run)]
    reading_order = list(LABELS)
    clauses.sort(key=lambda clause: reading_order.index(clause[0]))
    most_important = sorted(clauses, key=lambda clause: clause[0])[:HEADLINE_CLAUSES]
    # Next to an outage that has not ended, a minor finding would read as its cause.
    if Topic.COST in dict(clauses) or most_important[0][0] is Topic.NO_LEADER:
        most_important[1:] = [
            clause for clause in most_important[1:] if clause[0] <= Topic.DIVERGED
        ]

    headline_texts = []
    by_label: dict[str, list[str]] = {}
    for topic, text in clauses:
        if (topic, text) in most_important:
            headline_texts.append(text)
        else:
            by_label.setdefault(LABELS[topic], []).append(text)
    headline = _sentence(headline_texts, run)
    facts = {label: text for one in reporters for label, text in one.rows(run).items()}
    rows = [f"{label}: {text}." for label, text in facts.items()]
    summary = (headline, *rows, *(_sentence(texts, run) for texts in by_label.values()))
    facts |= {label: _fact(label, texts) for label, texts in by_label.items()}
    result = replace(run.result, summary=summary, headline=headline, facts=facts, notes=())
    return with_notes(result, *_notes(run, reporters))


def _writers(run: ObservedRun, reporters: Sequence[Reporter]) -> Sequence[Writer]:
    if run.result.app_errors:  # The crash of its node would only distract.
        return ()
    for reporter in reporters:
        others = [one for one in reporters if one is not reporter]
        if (writers := reporter.writers_instead(others)) is not None:
            return writers
    return (*(reporter.clauses for reporter in reporters), *WRITERS)


def with_notes(result: Result, *notes: str) -> Result:
    """Return the result with further sentences on what was run or assumed."""
    return replace(result, summary=(*result.summary, *notes), notes=(*result.notes, *notes))


def _sentence(clauses: Iterable[str], run: ObservedRun) -> str:
    """Join clauses into a sentence, which is capitalized unless it starts with a node's name."""
    text = "; ".join(clauses)
    first_word = text.partition(" ")[0].rstrip(",")
    if first_word in run.facts.nodes.processes or "-" in first_word:
        return f"{text}."
    return f"{text[0].upper()}{text[1:]}."


def _fact(label: str, clauses: Iterable[str]) -> str:
    """Join the clauses that follow a label, without repeating the label."""
    return "; ".join(re.sub(f"^{label.lower()}:? ", "", text) for text in clauses)


def _errors(run: ObservedRun) -> Clauses:
    if run.result.app_errors:
        error = run.result.app_errors[0]
        where = f"on {error.node} at {show_seconds(error.time_s)}"
        yield Topic.ERROR, f"the application failed {where} with {error.error.rstrip('.')}"
        return
    if run.has_failed_step and run.is_over:
        ending = "" if run.scenario.exact_timing else ", so the run ended early"
        yield Topic.ERROR, f"a step failed{ending}"
    if any(check.name == SHORTENED_FAULT for check in run.result.checks):
        yield Topic.ERROR, "a fault started too late to last as long as the file says"
    kinds = dict.fromkeys(type(one.args) for one in run.scenario.expect if one.args.IS_SAFETY)
    for kind in kinds:
        if any(check.outcome == "failed" for check in run.checks(word_of(kind))):
            yield Topic.ERROR, f"the safety check `{word_of(kind)}` failed"


def _late_note(steps: Sequence[LateStep]) -> str:
    """Describe the step with the longest delay, and count the others."""
    worst = max(steps, key=lambda step: step.late_s)
    others = f"; {plural(len(steps) - 1, 'other step')} also started late" if steps[1:] else ""
    delay = f"{worst.step.capitalize()} started {show_seconds(worst.late_s)} after its `at`"
    remedy = " Steps do not wait for one with `background: true`." if worst.waited_for else ""
    return f"{delay}, because {worst.reason}{others}.{remedy}"


def _ineffective_note(steps: Sequence[IneffectiveStep]) -> str:
    """Describe the first few steps that had no effect, and count the others."""
    sentences = []
    for step in steps[:INEFFECTIVE_SHOWN_MAX]:
        how_often = f"{times(step.count)}, first " if step.count > 1 else ""
        when = f"{how_often}at {show_seconds(step.time_s)}"
        sentences.append(f"{step.step.capitalize()} had no effect {when}: {step.reason}.")
    if others := steps[INEFFECTIVE_SHOWN_MAX:]:
        sentences.append(f"{plural(len(others), 'other step')} also had no effect.")
    return " ".join(sentences)


def _notes(run: ObservedRun, reporters: Sequence[Reporter]) -> Iterator[str]:
    yield printable(describe_steps(run))
    if steps := run.result.ineffective_steps:
        yield printable(_ineffective_note(steps))
    if run.result.late_steps:
        yield _late_note(run.result.late_steps)
    if periods := [period.text for period in run.result.unobserved]:
        yield printable(f"Changes may have been missed: {some(periods, '; ')}.")
    for reporter in reporters:
        yield from reporter.notes(run)
    yield from run.scenario.notes
    if ready := run.facts.faults.origin - run.scenario.settle:
        yield f"The cluster was ready at {show_seconds(ready)}; `at` counts from then."
    yield from traffic.notes(run)
