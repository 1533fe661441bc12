"""Diagnose logs: the function behind `swimnomad diagnose`, and its result."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from pathlib import Path

import msgspec

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.scenario.logs.timestamps import rfc3339
from swimnomad.scenario.products.catalog import product_named
from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.findings import Finding, Observation
from swimnomad.tools.diagnose.model import LogEvent, Logs, NodeLog
from swimnomad.tools.diagnose.reading.reader import Progress, read_logs, read_texts

_RANKS = {"high": 0, "medium": 1, "low": 2}


class DiagnosedLogs(Value, frozen=True):
    """The logs of one product, and their findings."""

    logs: Logs
    findings: tuple[Finding, ...]


class Diagnosis(Value, frozen=True):
    """What a set of logs shows."""

    findings: tuple[Finding, ...]
    """The incidents, most important first."""
    clusters: tuple[DiagnosedLogs, ...]
    """One entry for each product in the logs, starting with that of the first finding."""

    @property
    def lines(self) -> int:
        """Number of lines read."""
        return self.clusters[0].logs.lines

    @property
    def gossip_lines(self) -> int:
        """Number of lines that were understood as gossip messages."""
        return sum(log.gossip_lines for each in self.clusters for log in each.logs.logs)

    @property
    def notes(self) -> tuple[str, ...]:
        """Assumptions made and files skipped."""
        return tuple(dict.fromkeys(note for each in self.clusters for note in each.logs.notes))

    def logs_of(self, finding: Finding) -> Logs:
        """Return the logs in which a finding was made."""
        return next(each.logs for each in self.clusters if finding in each.findings)

    def to_json(self) -> bytes:
        """Return the result as `diagnose --json` writes it."""
        document = {
            "findings": [
                finding_json(one, logs.product, timed=logs.timed)
                for one in self.findings
                for logs in [self.logs_of(one)]
            ],
            "lines": self.lines,
            "gossip_lines": self.gossip_lines,
            "logs": [_log_json(log, each.logs) for each in self.clusters for log in each.logs.logs],
            "notes": self.notes,
        }
        return msgspec.json.encode(document)


def diagnose(
    paths: Iterable[str | os.PathLike[str]] | str | os.PathLike[str] | Mapping[str, str],
    *,
    product: str | None = None,
    progress: Progress | None = None,
) -> Diagnosis:
    """Find the causes of gossip trouble in logs.

    Args:
        paths: Log files, directories, compressed files or archives; `-` is standard input.
            A mapping gives the text of each log by name, as `Simulation.logs` returns it.
        product: The product that wrote the logs. By default it is recognised from the lines.
        progress: Called with the bytes read so far and the total, which is 0 if unknown.

    Raises:
        UsageError: If the product is unknown, a path does not exist, or no file has a gossip line.
    """
    listed = [Path(paths)] if isinstance(paths, str | os.PathLike) else list(map(Path, paths))
    if not listed:
        raise UsageError("expected at least one log file, directory or archive")
    name = None if product is None else product_named(product).name
    # Both of Consul's pools are in one log.
    name = "consul" if name == "consul-wan" else name
    if isinstance(paths, Mapping):
        found = [read_texts(paths, product=name)]
    else:
        found = read_logs(listed, product=name, progress=progress)
    clusters = [DiagnosedLogs(logs, tuple(analyse(logs))) for logs in found]
    clusters.sort(key=lambda each: _RANKS[each.findings[0].confidence] if each.findings else 3)
    findings = [finding for each in clusters for finding in each.findings]
    findings.sort(key=lambda finding: _RANKS[finding.confidence])
    return Diagnosis(tuple(findings), tuple(clusters))


def _time(seconds: float | None, timed: bool) -> str | None:
    return rfc3339(seconds) if seconds is not None and timed else None


def _evidence_json(one: LogEvent | Observation, timed: bool) -> dict[str, object]:
    file, line = (one.file, one.line) if isinstance(one, LogEvent) else (None, None)
    time = _time(one.time, timed)
    return {"file": file, "line": line, "time": time, "writer": one.writer, "text": one.text}


def finding_json(finding: Finding, product: str, timed: bool = True) -> dict[str, object]:
    """Return a finding as a JSON object. Unless `timed`, its times are null."""
    evidence: list[LogEvent | Observation] = [*finding.evidence, *finding.observations]
    return {
        "cause": finding.cause,
        "nodes": finding.nodes,
        "confidence": finding.confidence,
        "from": _time(finding.start, timed),
        "to": _time(finding.end, timed),
        "alternatives": finding.alternatives,
        "evidence": [_evidence_json(one, timed) for one in evidence],
        "summary": finding.summary,
        "decide": finding.decide,
        "advice": finding.advice,
        "product": product,
        "pool": finding.pool,
    }


def _log_json(log: NodeLog, logs: Logs) -> dict[str, object]:
    return {
        "node": log.name if log.named else None,
        "product": logs.product,
        "address": log.address or None,
        "files": log.files,
        "from": _time(log.first, logs.timed),
        "to": _time(log.last, logs.timed),
        "gossip_lines": log.gossip_lines,
        "clock_skew_s": log.skew,
    }
