"""Parses docs/reference/metrics.md and finds undocumented metrics."""

import itertools
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from swimnomad.nomad.telemetry.metrics import Gathered

PAGE = Path(__file__).resolve().parents[1] / "docs" / "reference" / "metrics.md"
NODE_LABELS = {
    "node_id",
    "datacenter",
    "node_class",
    "node_status",
    "node_scheduling_eligibility",
}
"""Labels shared by all client node metrics, listed above their table on the page."""


class Row(NamedTuple):
    """A documented metric. Name segments in angle brackets are wildcards."""

    name: str
    kind: str
    labels: frozenset[str]

    def tells_of(self, given: Row) -> bool:
        """Return whether an agent's metric matches this entry."""
        pattern = re.sub(
            r"<\w+>", ".+", re.escape(self.name).replace(r"\<", "<").replace(r"\>", ">")
        )
        return re.fullmatch(pattern, given.name) is not None and (self.kind, self.labels) == (
            given.kind,
            given.labels,
        )


def page_rows() -> Iterator[Row]:
    """Return every documented metric, with braces in names expanded."""
    for line in PAGE.read_text().splitlines():
        if not line.startswith("| `nomad."):
            continue
        name, kind, labels, _ = (cell.strip() for cell in line.strip("|").split("|"))
        known = NODE_LABELS if name.startswith("`nomad.client.") else set()
        for one in _written_out(name.strip("`")):
            yield Row(one, kind, frozenset({*known, *re.findall(r"`(\w+)`", labels)}))


def _written_out(name: str) -> Iterator[str]:
    parts = [part.split(",") for part in re.split(r"[{}]", name)]
    yield from ("".join(chosen) for chosen in itertools.product(*parts))


def given_rows(found: Iterable[Gathered]) -> set[Row]:
    """Metrics collected from agents."""
    return {
        Row(name, kind, frozenset(label for label, _ in labels) - {"host"})
        for one in found
        for kind, metrics in (
            ("gauge", one.gauges),
            ("counter", one.counters),
            ("sample", one.samples),
        )
        for name, labels in metrics
    }


def untold(found: Iterable[Gathered]) -> list[Row]:
    """Return the agents' metrics that the page omits or describes incorrectly."""
    rows = list(page_rows())
    return sorted(
        given for given in given_rows(found) if not any(row.tells_of(given) for row in rows)
    )
