"""Diagnose logs and running clusters: the function behind `swimnomad diagnose`, and its result."""

import os
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from swimnomad.base.api_addresses import is_api_address
from swimnomad.base.texts import decode_text
from swimnomad.base.values import Value
from swimnomad.clusters.history import PastFault
from swimnomad.clusters.state.namespace import NamespaceFacts
from swimnomad.clusters.state.saved import (
    FILE_NAME,
    ClusterState,
    is_state_file,
    load_state,
    parse_state,
)
from swimnomad.errors import UsageError
from swimnomad.products.catalog import product_named
from swimnomad.products.logs.timestamps import parse_moment, rfc3339
from swimnomad.tools.diagnose.analysis import examine, importance
from swimnomad.tools.diagnose.checks import check_nodes, checked_titles
from swimnomad.tools.diagnose.findings import Finding, Observation, Unexplained
from swimnomad.tools.diagnose.model import LogEvent, Logs, NodeLog
from swimnomad.tools.diagnose.reading.attached import with_history
from swimnomad.tools.diagnose.reading.reader import Progress, read_logs, read_texts
from swimnomad.tools.diagnose.reading.sources import STDIN
from swimnomad.tools.diagnose.state.result import Assessment
lazy from swimnomad.tools.diagnose.state.assessment import assess, read_state

PAGE_NAME, JSON_NAME = "report.html", "diagnosis.json"


class DiagnosedLogs(Value, frozen=True):
    """The logs of one product, and their findings."""

    logs: Logs
    findings: tuple[Finding, ...]
    unexplained: tuple[Unexplained, ...] = ()


class Diagnosis(Value, frozen=True):
    """What a set of logs, the state of a running cluster, or both show."""

    findings: tuple[Finding, ...]
    """The faults in the state, and then the incidents in the logs, most important first."""
    clusters: tuple[DiagnosedLogs, ...]
    """One entry for each product in the logs, starting with that of the first finding."""
    state: Assessment | None = None
    """What the nodes' HTTP APIs show, if they were read."""

    @property
    def unexplained(self) -> tuple[Unexplained, ...]:
        """The warnings and errors that support no finding, in groups; harmless ones last."""
        groups = (group for cluster in self.clusters for group in cluster.unexplained)
        return tuple(sorted(groups, key=lambda group: group.is_harmless))

    @property
    def lines(self) -> int:
        """Number of lines read."""
        return self.clusters[0].logs.lines if self.clusters else 0

    @property
    def gossip_lines(self) -> int:
        """Number of lines that were understood."""
        return sum(log.gossip_lines for cluster in self.clusters for log in cluster.logs.logs)

    @property
    def notes(self) -> tuple[str, ...]:
        """Assumptions made and files skipped."""
        notes = (note for cluster in self.clusters for note in cluster.logs.notes)
        return tuple(dict.fromkeys(notes))

    @property
    def doubts(self) -> tuple[str, ...]:
        """What the nodes state that may or may not be a fault, each with its file and line."""
        return tuple(
            f"{doubt.evidence[0].file}:{doubt.evidence[0].line}: {doubt.summary} {doubt.advice[0]}"
            for cluster in self.clusters
            for doubt in check_nodes(cluster.logs.nodes)[1]
            if all(doubt.nodes != finding.nodes for finding in cluster.findings)
        )

    def logs_of(self, finding: Finding) -> Logs:
        """Return the logs in which a finding was made."""
        return next(cluster.logs for cluster in self.clusters if finding in cluster.findings)

    def to_json(self) -> bytes:
        """Return the result as `diagnose --json` writes it."""
        all_logs = [cluster.logs for cluster in self.clusters]
        document = {
            "findings": list(map(self._finding_json, self.findings)),
            "unexplained": list(map(_unexplained_json, self.unexplained)),
            "lines": self.lines,
            "gossip_lines": self.gossip_lines,
            "logs": [_log_json(log, logs) for logs in all_logs for log in logs.logs],
            "notes": self.notes,
            "checked": checked_titles([node for logs in all_logs for node in logs.nodes]),
            "doubts": self.doubts,
            **({"state": _state_json(self.state)} if self.state else {}),
        }
        return msgspec.json.encode(document)

    def _finding_json(self, finding: Finding) -> dict[str, object]:
        if self.state and finding in self.state.findings:
            return finding_json(finding, self.state.state.product)
        logs = self.logs_of(finding)
        return finding_json(finding, logs.product, timed=logs.timed)


def diagnose(
    paths: Iterable[str | os.PathLike[str]] | str | os.PathLike[str] | Mapping[str, str],
    *,
    product: str | None = None,
    progress: Progress | None = None,
    since: str | None = None,
    until: str | None = None,
    trust_members: bool = False,
) -> Diagnosis:
    """Find the causes of gossip, Raft and ring trouble in logs, or in a running cluster.

    Args:
        paths: Logs, configuration and the output of `members` or `list-peers`, as files,
            directories or archives; `-` is standard input.
            A URL or `HOST:PORT` is a node's HTTP API, through which its cluster's state is read.
            A mapping gives the text of each log by name, as `Cluster.logs` returns it.
        product: The product that wrote the logs. By default it is recognised from the lines.
        progress: Called with the bytes read so far and the total, which is 0 if unknown.
        since: Ignore lines before this time, such as `2024-03-01 10:00`; UTC unless it has a zone.
        until: Ignore lines after this time. Both apply only to files.
        trust_members: Send the ACL token to every address that a member announces.

    Raises:
        UsageError: If the product or a time is invalid, a path does not exist, or the input
            has no known message, warning or setting.
        SwimnomadError: If no URL can be read.
    """
    sources = [paths] if isinstance(paths, str | os.PathLike) else list(paths)
    if not sources:
        raise UsageError("expected at least one log file, directory or archive")
    if isinstance(paths, Mapping):
        return diagnose_logs(paths, None, product, progress, since, until)
    urls = [source for source in sources if isinstance(source, str) and is_api_address(source)]
    files, state = _split_off_state([Path(source) for source in sources if source not in urls])
    if urls and state:
        raise UsageError("pass either addresses or a saved state, not both")
    if urls:
        state = read_state(urls, product, trusts_members=trust_members)
    return diagnose_logs(files, state, product, progress, since, until)


def _split_off_state(paths: Sequence[Path]) -> tuple[list[Path], ClusterState | None]:
    """Return the other inputs, and the state that a file or a report's directory holds."""
    others, saved = [], []
    for path in paths:
        if is_state_file(path):
            saved.append(path)
        elif is_state_file(path / FILE_NAME):
            saved.append(path / FILE_NAME)
            report = (FILE_NAME, PAGE_NAME, JSON_NAME)
            others += sorted(entry for entry in path.iterdir() if entry.name not in report)
        else:
            others.append(path)
    if len(saved) > 1:
        raise UsageError(f"expected one saved state, got {saved[0]} and {saved[1]}")
    return others, load_state(saved[0]) if saved else None


def diagnose_logs(
    logs: Sequence[Path] | Mapping[str, str],
    state: ClusterState | None,
    product: str | None = None,
    progress: Progress | None = None,
    since: str | None = None,
    until: str | None = None,
    history: Sequence[PastFault] | None = None,
) -> Diagnosis:
    """Like `diagnose`, but the cluster's state, if there is one, has already been read.

    `history` lists the faults that were injected into an attached cluster. If it is given, even as
    an empty list, each log must be named `NODE.log`.
    """
    name = None if product is None else product_named(product).name
    # Both of Consul's pools are in one log.
    name = "consul" if name == "consul-wan" else name
    try:
        start, end = (None if text is None else parse_moment(text) for text in (since, until))
    except ValueError as error:
        raise UsageError(str(error)) from None
    if (since or until) and (isinstance(logs, Mapping) or not logs):
        raise UsageError("since and until apply only to files")
    all_logs, problem = [], ""
    if isinstance(logs, Mapping):
        all_logs = [read_texts(logs, product=name)]
    elif logs:
        saved: dict[str, bytes] = {}
        try:
            all_logs = read_logs(
                logs, product=name, progress=progress, since=start, until=end, saved_states=saved
            )
        except UsageError as error:
            do_exist = all(path == STDIN or os.path.exists(path) for path in logs)
            if not (state or saved) or not do_exist:
                raise
            problem = f"The logs were not used: {error}"
        state = _only_state(state, saved)
    if history is not None:
        all_logs = [with_history(product_logs, history) for product_logs in all_logs]
    return _examine_all(all_logs, state, problem)


def _examine_all(all_logs: Sequence[Logs], state: ClusterState | None, problem: str) -> Diagnosis:
    """Judge the inputs that have been read. `problem` is why the logs could not be used."""
    clusters = [DiagnosedLogs(one, *examine(one, has_state=bool(state))) for one in all_logs]
    if state is not None and state.kubernetes is not None:
        clusters = [_without_unwitnessed_outages(one, state.kubernetes) for one in clusters]
    clusters.sort(key=_rank)
    findings = sorted((found for cluster in clusters for found in cluster.findings), key=importance)
    if state is None:
        return Diagnosis(tuple(findings), tuple(clusters))
    assessment = assess(state)
    if problem:
        assessment = replace(assessment, notes=(*assessment.notes, problem))
    return Diagnosis((*assessment.findings, *findings), tuple(clusters), assessment)


def _only_state(state: ClusterState | None, saved: Mapping[str, bytes]) -> ClusterState | None:
    """Return `state`, or else the saved state that was found among the logs.

    Raises:
        UsageError: If there is more than one state.
    """
    for name, data in saved.items():
        if state is not None:
            raise UsageError(f"{name} is a saved state; pass only one, and no addresses with it")
        state = parse_state(decode_text(data, name), name)
    return state


def _without_unwitnessed_outages(cluster: DiagnosedLogs, objects: NamespaceFacts) -> DiagnosedLogs:
    """Remove the impact from the incidents that started before a server's pod was replaced.

    The log of the old pod is gone. That pod may have been the leader, so the remaining logs cannot
    prove an outage.
    """
    servers = (pod for pod in objects.pods if objects.workload_of(pod).is_server)
    replaced_at = max((pod.created for pod in servers), default=0.0)
    findings = tuple(
        replace(finding, impact=None) if (finding.start or 0.0) < replaced_at else finding
        for finding in cluster.findings
    )
    if findings == cluster.findings:
        return cluster
    note = "The logs of replaced pods are gone, so an outage before that could not be measured."
    logs = replace(cluster.logs, notes=[*cluster.logs.notes, note])
    return replace(cluster, logs=logs, findings=findings)


def _rank(cluster: DiagnosedLogs) -> tuple[bool, ...]:
    """Return a sort key that orders clusters by their first finding, and puts the others last."""
    return (False, *importance(cluster.findings[0])) if cluster.findings else (True,)


def _time(seconds: float | None, timed: bool) -> str | None:
    return rfc3339(seconds) if seconds is not None and timed else None


def _evidence_json(evidence: LogEvent | Observation, timed: bool) -> dict[str, object]:
    file, line = (evidence.file, evidence.line) if isinstance(evidence, LogEvent) else (None, None)
    time = _time(evidence.time or None, timed)
    return {
        "file": file,
        "line": line,
        "time": time,
        "writer": evidence.writer,
        "text": evidence.text,
    }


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
        "evidence": [_evidence_json(item, timed) for item in evidence],
        "impact": finding.impact,
        "harmless": finding.is_harmless,
        "summary": finding.summary,
        "decide": finding.decide,
        "advice": finding.advice,
        "repairs": finding.repairs,
        "product": product,
        "pool": finding.pool,
    }


def _state_json(assessment: Assessment) -> dict[str, object]:
    readings = assessment.state.readings
    return {
        "product": assessment.state.product,
        "verdict": assessment.verdict,
        "healthy": assessment.is_healthy,
        "invariants": assessment.invariants,
        "blind_spots": assessment.blind_spots,
        "from": rfc3339(readings[0].time),
        "to": rfc3339(readings[-1].time),
        "clusters": assessment.clusters,
        "nodes": [
            {"name": view.name, "url": view.url, "answered": view.has_answered}
            for view in readings[-1].views
        ],
        "unread": assessment.unread,
        "doubts": assessment.doubts,
        "notes": assessment.notes,
    }


def _unexplained_json(group: Unexplained) -> dict[str, object]:
    return {
        "message": group.message,
        "count": group.count,
        "writers": group.writers,
        "peers": group.peers,
        "from": _time(group.start, True),
        "to": _time(group.end, True),
        "meaning": group.meaning or None,
        "check": group.check or None,
        "harmless": group.is_harmless,
        "example": _evidence_json(group.example, group.start is not None),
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
