"""Compares diagnoses with the known causes, and formats the result."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from statistics import fmean
from typing import NamedTuple

from swimnomad.errors import UsageError
from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.reading.reader import read_texts

HEALTHY = "none"
"""The cause of an incident without a fault."""
UNDESCRIBED = "other"
"""The cause of a fault that no rule describes, for which every finding is wrong."""
TARGETS = {"high": 0.98, "medium": 0.85, "low": 0.0}
"""The fraction of the findings with each confidence that must be right."""
_WARNING = re.compile(
    r"(?i)(?:WARN|ERR).*(?:memberlist|serf):|has failed, no acks|EventMemberFailed|as failed"
)


class Incident(NamedTuple):
    """Logs by file name, and the truth about them."""

    title: str
    cause: str
    nodes: tuple[str, ...]
    texts: Mapping[str, str]
    addresses: Mapping[str, str] = {}
    """The IP addresses of the nodes at fault, for those whose name may be in no log."""

    def with_logs(self, paths: Iterable[str]) -> Incident:
        """Return the incident with only these logs. A node that they do not name is its address."""
        texts = {path: self.texts[path] for path in paths}
        nodes = (
            node if any(node in text for text in texts.values()) else self.addresses.get(node, node)
            for node in self.nodes
        )
        return self._replace(nodes=tuple(nodes), texts=texts)


class Diagnosed(NamedTuple):
    """An incident's truth and its findings."""

    title: str
    cause: str
    nodes: tuple[str, ...]
    has_warning: bool
    findings: Sequence[Finding]

    def is_right(self, finding: Finding) -> bool:
        """Return whether a finding has the right cause and nodes.

        Without some logs, not every node of a side can be known, so a subset of it counts.
        Several crashes are one finding each. No log shows a delay of UDP, so a finding counts for
        that cause if it says "blocked or late", or "loses or delays".
        """
        if self.cause == "udp-delayed":
            is_named = any(other.cause == self.cause for other in finding.alternatives)
            is_covered = is_named or finding.cause in ("packet-loss", "cluster-wide")
            return is_covered and set(finding.nodes) == set(self.nodes)
        if self.cause == finding.cause and self.cause in ("partition", "crash"):
            return set() < set(finding.nodes) <= set(self.nodes)
        return finding.cause == self.cause and set(finding.nodes) == set(self.nodes)

    @property
    def is_top_right(self) -> bool:
        """Whether the first finding is right, or there is rightly none."""
        return self.is_right(self.findings[0]) if self.findings else self.cause == HEALTHY

    @property
    def confident(self) -> list[Finding]:
        """The findings with high confidence."""
        return [finding for finding in self.findings if finding.confidence == "high"]

    def __str__(self) -> str:
        causes = [
            f"{top.cause} {' '.join(top.nodes[:3])} ({top.confidence})" for top in self.findings
        ]
        truth = f"{self.cause} {' '.join(self.nodes[:3])}"
        return f"{self.title}: {truth} -> {', '.join(causes[:4]) or 'no finding'}"


def diagnose(incident: Incident) -> Diagnosed:
    """Read and analyse an incident's logs."""
    try:
        findings = analyse(read_texts(incident.texts))
    except UsageError:  # No log has a gossip line.
        findings = []
    has_warning = any(map(_WARNING.search, incident.texts.values()))
    return Diagnosed(incident.title, incident.cause, incident.nodes, has_warning, findings)


def summary(results: Sequence[Diagnosed]) -> str:
    """Return the totals and the confusion matrix as Markdown."""
    faults = [result for result in results if result.cause != HEALTHY]
    warned = [result for result in faults if result.has_warning]
    right = sum(result.is_top_right for result in warned)
    confident = [result.is_right(finding) for result in results for finding in result.confident]
    wrong = confident.count(False)
    lines = [
        f"{len(faults)} incidents with a fault, of which {len(warned)} left a warning;"
        f" {len(results) - len(faults)} without a fault",
        f"top finding right: {right} of {len(warned)} ({right / max(len(warned), 1):.1%})",
        f"high-confidence findings wrong: {wrong} of {len(confident)}"
        f" ({wrong / max(len(confident), 1):.1%})",
        "",
        *_matrix([result for result in results if result.has_warning or result.cause == HEALTHY]),
    ]
    return "\n".join(lines)


def calibration(results: Sequence[Diagnosed]) -> tuple[str, bool]:
    """Return how often findings are right as Markdown, and whether that meets the targets."""
    marks: dict[str, dict[str, list[bool]]] = defaultdict(lambda: defaultdict(list))
    for result in results:
        for finding in result.findings:
            for row in (f"`{finding.cause}`", "all"):
                marks[row][finding.confidence].append(result.is_right(finding))
    lines = [f"| Right findings | {' | '.join(TARGETS)} |", "|---|--:|--:|--:|"]
    for row in sorted(marks):
        by_level = (marks[row][level] for level in TARGETS)
        cells = (
            f"{sum(rights)} of {len(rights)} ({fmean(rights):.1%})" if rights else ""
            for rights in by_level
        )
        lines.append(f"| {row} | {' | '.join(cells)} |")
    is_met = all(
        sum(rights) >= TARGETS[level] * len(rights) for level, rights in marks["all"].items()
    )
    return "\n".join(lines), is_met


def _matrix(results: Sequence[Diagnosed]) -> list[str]:
    """Return a row for each true cause, with a column for the cause of the top finding."""
    cells = Counter((result.cause, _column(result)) for result in results)
    rows = sorted({result.cause for result in results}, key=lambda cause: (cause == HEALTHY, cause))
    causes = sorted({cause for cell in cells for cause in cell} - {HEALTHY, "wrong node"})
    columns = [*causes, HEALTHY, "wrong node"]
    numbers = {cause: str(number) for number, cause in enumerate(causes, 1)}
    table = [["True cause", *(numbers.get(column, column) for column in columns)]]
    table.append(["---"] + ["--:"] * len(columns))
    for row in rows:
        title = f"{numbers[row]} `{row}`" if row in numbers else row
        table.append([title, *(str(cells[row, column] or "") for column in columns)])
    return [f"| {' | '.join(row)} |" for row in table]


def _column(result: Diagnosed) -> str:
    cause = result.findings[0].cause if result.findings else HEALTHY
    return "wrong node" if cause == result.cause and not result.is_top_right else cause
