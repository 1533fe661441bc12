"""Findings for causes that a message states outright, according to the catalog."""

from collections import Counter
from collections.abc import Iterator, Sequence

from swimnomad.products.logs.catalog import CatalogEntry
from swimnomad.tools.diagnose.findings import Cause, InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import by_writer, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.symptoms import SEVERAL
from swimnomad.tools.diagnose.reasoning.wording import fill_template


def explain_stated(case: PoolCase, cause: Cause, headline: str) -> Iterator[Explanation]:
    """Yield one explanation for all open lines that state `cause`, and blame their writers.

    In `headline`, `{node}` is replaced with the names of the writers.
    """
    if events := case.stating(cause):
        nodes = list(by_writer(events))
        yield from_catalog(cause, nodes, fill_template(case, headline, nodes), events)


def from_catalog(
    cause: Cause, nodes: Sequence[str], headline: str, events: Sequence[LogEvent]
) -> Explanation:
    """Return an explanation with the meaning and the advice of its most frequent messages."""
    entries = [entry for entry, _ in stating_entries(events).most_common(SEVERAL)]
    summary = f"{headline}. {entries[0].meaning.removesuffix('.')}"
    fit = Fit.CERTAIN if sum(event.count for event in events) >= SEVERAL else Fit.LIKELY
    fault = InferredFault(((events[0].time, last_time(events)),))
    advice = [entry.check for entry in entries]
    return Explanation(cause, nodes, fit, summary, events, fault, advice=advice)


def stating_entries(events: Sequence[LogEvent]) -> Counter[CatalogEntry]:
    """Count the catalog's entries that give these lines their cause."""
    entries = (entry for event in events for entry in (event.error, event.entry))
    return Counter(entry for entry in entries if entry and entry.cause)
