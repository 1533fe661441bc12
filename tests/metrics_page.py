"""docs/reference/metrics.md as a table, and what metrics it does not tell of."""

from __future__ import annotations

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
"""What all metrics of client nodes have, said once above their table."""


class Row(NamedTuple):
    """A metric of the page. Its name may have a part in angle brackets that stands for any."""

    name: str
    kind: str
    labels: frozenset[str]

    def tells_of(self, given: Row) -> bool:
        """Whether an agent's metric is this one."""
        pattern = re.sub(
            r"<\w+>", ".+", re.escape(self.name).replace(r"\<", "<").replace(r"\>", ">")
        )
        return re.fullmatch(pattern, given.name) is not None and (self.kind, self.labels) == (
            given.kind,
            given.labels,
        )


def page_rows() -> Iterator[Row]:
    """Every metric of the page, names with braces written out."""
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
    """The metrics that agents have gathered."""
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
    """Metrics of agents that the page does not tell of, or tells something else of."""
    rows = list(page_rows())
    return sorted(
        given for given in given_rows(found) if not any(row.tells_of(given) for row in rows)
    )
