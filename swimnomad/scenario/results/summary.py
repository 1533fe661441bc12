"""The summary that starts a result in the terminal, the report and the lab.

It has three parts: a headline, a few labelled facts, and notes on what was run and assumed. Each
writer yields clauses about one topic, and `CLAUSES` alone decides where they appear.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.base.texts import printable
from swimnomad.scenario.results import availability, clients_down, membership
from swimnomad.scenario.results.executed import Clauses, ObservedRun, describe_steps
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.units import show_seconds

HEADLINE_CLAUSES = 2
SAFETY_CHECKS = ("linearizable", "no-lost-writes", "invariants")
"""Checks whose failure is worse than any outage."""


class Placement(NamedTuple):
    """A clause's priority for the headline (1 is the highest), and otherwise its fact's label."""

    priority: int
    label: str


CLAUSES: Mapping[str, Placement] = {
    "error": Placement(1, "Errors"),
    "clients down": Placement(3, "Clients"),
    "write outage": Placement(3, "Writes"),
    "no leader": Placement(2, "Leader"),
    "outage leader": Placement(4, "Leader"),
    "flaps": Placement(4, "Flaps"),
    "more flaps": Placement(8, "Flaps"),
    "no other flaps": Placement(10, "Flaps"),
    "diverged": Placement(5, "Membership"),
    "too soon": Placement(5, "Membership"),
    "leader change": Placement(6, "Leader"),
    "clients": Placement(5, "Clients"),
    "writes": Placement(7, "Writes"),
    "delivery": Placement(7, "Delivery"),
    "crash": Placement(9, "Detection"),
    "crashes": Placement(13, "Detection"),
    "end state": Placement(7, "Membership"),
    "health": Placement(7, "Health"),
    "no flaps": Placement(12, "Flaps"),
    "wrong views": Placement(17, "Membership"),
    "recovered": Placement(11, "Membership"),
    "close calls": Placement(14, "Close calls"),
    "converged": Placement(16, "Membership"),
    "removed": Placement(17, "Membership"),
    "partition": Placement(17, "Partition"),
    "same leader": Placement(17, "Leader"),
    "requests": Placement(17, "Client requests"),
    "false positives": Placement(17, "False positives"),
    "warnings": Placement(15, "Logs"),
}
"""The kinds of clause, in reading order. That order also decides between equal priorities."""
WRITERS = (
    clients_down.heartbeats,
    availability.writes,
    availability.leaders,
    availability.deliveries,
    membership.flaps,
    membership.crashes,
    membership.convergence,
    membership.end_state,
    membership.symptoms,
)


def summarize(run: ObservedRun) -> Result:
    """Return the run's result with its summary."""

    def sentence(texts: Iterable[str]) -> str:
        text = "; ".join(texts)
        first = text.partition(" ")[0].rstrip(",")
        # Node names are case-sensitive. On the model they are known only from flaps and steps.
        is_name = first in run.facts.processes or "-" in first
        return f"{text if is_name else text[0].upper() + text[1:]}."

    # After an error in the application, the crash of its node would only distract.
    writers = (_errors,) if run.result.app_errors else (_errors, *WRITERS)
    clauses = [(kind, printable(text)) for write in writers for kind, text in write(run)]
    clauses.sort(key=lambda clause: list(CLAUSES).index(clause[0]))
    top = sorted(clauses, key=lambda clause: CLAUSES[clause[0]].priority)[:HEADLINE_CLAUSES]
    headline = sentence(text for kind, text in clauses if (kind, text) in top)
    by_label: dict[str, list[str]] = {}
    for kind, text in clauses:
        if (kind, text) not in top:
            by_label.setdefault(CLAUSES[kind].label, []).append(text)
    facts = {  # A fact does not repeat its label.
        label: "; ".join(re.sub(f"^{label.lower()}:? ", "", text) for text in texts)
        for label, texts in by_label.items()
    }
    summary = (headline, *map(sentence, by_label.values()))
    result = replace(run.result, summary=summary, headline=headline, facts=facts, notes=())
    return with_notes(result, *_notes(run))


def with_notes(result: Result, *notes: str) -> Result:
    """Return the result with further sentences on what was run or assumed."""
    return replace(result, summary=(*result.summary, *notes), notes=(*result.notes, *notes))


def _errors(run: ObservedRun) -> Clauses:
    for error in run.result.app_errors[:1]:
        where = f"on {error.node} at {show_seconds(error.time_s)}"
        yield "error", f"the application failed {where} with {error.error.rstrip('.')}"
        return
    if run.has_failed_step and run.is_over:
        ending = "" if run.scenario.exact_timing else ", so the run ended early"
        yield "error", f"a step failed{ending}"
    for name in SAFETY_CHECKS:
        if not all(check.passed for check in run.checks(name)):
            yield "error", f"the safety check `{name}` failed"


def _notes(run: ObservedRun) -> Iterator[str]:
    yield printable(describe_steps(run))
    if run.facts.has_app_timings:
        yield "Members used the timings given to join(), which time limits do not reflect."
