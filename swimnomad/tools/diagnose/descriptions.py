"""Sentences about a diagnosis that the terminal and the report share."""

import shlex
from collections.abc import Sequence
from itertools import pairwise

from swimnomad.base.prose import abbreviated, listed, natural_order, plural
from swimnomad.products.catalog import product_named
from swimnomad.products.logs.lines import parse_line
from swimnomad.products.logs.timestamps import rfc3339
from swimnomad.tools.diagnose.checks import checked_titles
from swimnomad.tools.diagnose.diagnosis import Diagnosis
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep, Unexplained
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.next_step import next_step
from swimnomad.tools.diagnose.reasoning.restarts import Restart, restarts_in
from swimnomad.tools.diagnose.state.result import Assessment, Unread

_NOT_ESTABLISHED = "not established"
_DOUBTS_MAX = 5
_RESTARTS_MAX = 5
_QUIET_MIN = 60.0
"""Minimum length of a log, in seconds, in which a lasting fault is sure to appear.

A failed join is retried every 30 s.
"""


def period(start: float, end: float) -> str:
    """Format a period in UTC, such as `2024-03-01 10:00:01 to 10:00:09 UTC`."""
    first, last = (rfc3339(time)[:19].replace("T", " ") for time in (start, end))
    if first == last:
        return f"{first} UTC"
    return f"{first} to {last[11:] if first[:10] == last[:10] else last} UTC"


def coverage(diagnosis: Diagnosis) -> list[str]:
    """Return sentences that say what was understood, from which nodes, and what was assumed."""
    sentences = _state_coverage(diagnosis.state) if diagnosis.state else []
    if diagnosis.clusters:
        lines = plural(diagnosis.lines, "line")
        sentences += [f"Read {lines} and understood {diagnosis.gossip_lines:,} as gossip messages."]
    for logs in (cluster.logs for cluster in diagnosis.clusters):
        if titles := checked_titles(logs.nodes):
            products = sorted({product_named(node.product).title for node in logs.nodes})
            sentences.append(f"Checked the stated {listed(titles)} of {listed(products)}.")
        if not logs.logs:
            continue
        names = sorted({log.name for log in logs.logs if log.named}, key=natural_order)
        writers = [f"{plural(len(names), 'node')} ({abbreviated(names)})"] if names else []
        if unnamed := sum(not log.named and not log.mixed for log in logs.logs):
            writers.append(plural(unnamed, "unidentified node"))
        if any(log.mixed for log in logs.logs):
            writers.append("several unidentified nodes")
        when = f", {period(logs.start, logs.end)}" if logs.timed else ""
        title = product_named(logs.product).title
        sentences.append(f"Logs of {title} from {listed(writers)}{when}.")
        missing = sorted(logs.members.keys() - set(names), key=natural_order)
        if missing and all(log.named for log in logs.logs):
            sentences.append(f"No log from {abbreviated(missing)}.")
        if logs.timed and (restarts := restarts_in(logs)):
            sentences.append(_restarts_text(restarts))
    return sentences + [f"Note: {note}" for note in diagnosis.notes]


def _state_coverage(assessment: Assessment) -> list[str]:
    readings = assessment.state.readings
    names = [view.name for view in readings[-1].views if view.has_answered]
    members = {member.name for view in readings[-1].views for member in view.alive}
    members |= {client.name for view in readings[-1].views for client in view.clients or ()}
    when = period(readings[0].time, readings[-1].time)
    count = plural(len(readings), "reading")
    sentences = [f"Took {count} of {abbreviated(names or ['no node'])}, {when}."]
    if skipped := len(members - {view.name for view in readings[-1].views}):
        sentences.append(f"Did not ask {plural(skipped, 'other member')}.")
    if objects := assessment.state.kubernetes:
        context = f" of the context {objects.context}" if objects.context else ""
        pods = plural(len(objects.pods), "pod")
        sentences.append(f"Read {pods} in the namespace {objects.name}{context}.")
    sentences += map(unread_text, assessment.unread)
    return sentences + [
        f"Note: {note}" for note in assessment.notes if note != _first_step(assessment)
    ]


def unread_text(unread: Unread) -> str:
    """Say what could not be read, why, and which permission it needs."""
    paths = f"{listed(unread.paths)} on " if unread.paths else ""
    needs = f" This needs {listed(unread.permissions)}." if unread.permissions else ""
    what = f"{paths}{abbreviated(unread.nodes)}" if unread.nodes else listed(unread.paths)
    return f"Could not read {what}: {unread.problem}.{needs}"


def verdict_text(assessment: Assessment) -> str:
    """Give the verdict, followed by the worst violation or by what is known."""
    word = f"{assessment.verdict.capitalize()}."
    if faults := assessment.faults:
        worst = faults[0].summary
        # On Kubernetes, the first finding may be the cause of an outage.
        outage = "" if assessment.outage in worst else assessment.outage
        servers = "No server has a fault." if assessment.spares_servers else ""
        return " ".join(filter(None, (word, outage, worst, servers)))
    if assessment.is_healthy:
        return " ".join([word, *assessment.overview])
    if not any(view.has_answered for view in assessment.state.readings[-1].views):
        return f"{word} No node's API responds."
    reason = "not everything could be checked"
    if assessment.doubts:
        reason = "something was seen that needs another look"
    return f"{word} No lasting fault was found, but {reason}."


def _first_step(assessment: Assessment) -> str:
    """Return the step that would decide an unknown verdict, or "" if no such step is known."""
    return "" if assessment.faults else assessment.access_hint


def invariant_texts(assessment: Assessment) -> list[str]:
    """Return the sentences that say what was and was not checked in a cluster's state.

    They give the next step, the invariants that lack data, the invariants that passed, and what the
    API never shows. There are no sentences if a fault was found, because one fault can hide others
    until it is repaired.
    """
    if assessment.faults:
        return []
    sentences = [f"What to do: {step}" for step in [_first_step(assessment)] if step]
    # The text of a healthy verdict already includes the overview.
    if assessment.overview and not assessment.is_healthy:
        sentences.append(" ".join(assessment.overview))
    if unchecked := [result for result in assessment.invariants if result.status == "unchecked"]:
        missing = dict.fromkeys(phrase for result in unchecked for phrase in result.missing)
        claims = "; ".join(result.claim for result in unchecked)
        sentences.append(f"Missing: {'; '.join(missing)}. Not checked: that {claims}.")
    if passed := [result.claim for result in assessment.invariants if result.status == "passed"]:
        sentences.append(f"Checked: {'; '.join(passed)}.")
    if assessment.blind_spots:
        blind_spots = "; ".join(assessment.blind_spots)
        sentences.append(f"Not checked, since the readings do not show it: {blind_spots}.")
    return sentences


def repair_title(repair: Repair) -> str:
    """Say when a repair applies, and what it can lose."""
    if ". " in repair.risk:
        return f"If {repair.condition}, take these steps. {repair.risk}"
    return f"If {repair.condition} ({repair.risk[:1].lower()}{repair.risk[1:].rstrip('.')}):"


def step_text(step: RepairStep) -> str:
    """Describe a step of a repair, without the content of a file."""
    match step.action:
        case "stop" | "start":
            return f"{step.action} the process"
        case "write":
            return f"write {shlex.quote(step.path)}:"
        case "delete":
            return f"delete {shlex.quote(step.path)}"
        case "run":
            return step.command
        case "manual":
            return step.content


def _restarts_text(restarts: Sequence[Restart]) -> str:
    """Say when nodes were stopped and came back."""
    phrases = []
    for restart in restarts[-_RESTARTS_MAX:]:
        phrase = f"{restart.stop.writer} stopped at {_time_of_day(restart.stop)}"
        if restart.back is not None:
            phrase += f" and {restart.verb} at {_time_of_day(restart.back)}"
        phrases.append(phrase)
    is_rolling = len({restart.stop.writer for restart in restarts}) > 1 and all(
        earlier.back is not None and earlier.back.time <= later.stop.time
        for earlier, later in pairwise(restarts)
    )
    title = "Rolling restart" if is_rolling else "Stops"
    if len(restarts) > _RESTARTS_MAX:
        title += f" (the last {_RESTARTS_MAX} of {len(restarts):,})"
    return f"{title}: {'; '.join(phrases)}."


def _time_of_day(event: LogEvent) -> str:
    return rfc3339(event.time)[11:19]


def doubts(diagnosis: Diagnosis) -> list[str]:
    """Return the first few doubts, as sentences."""
    current = diagnosis.state.doubts if diagnosis.state else ()
    sentences = [f"To check: {doubt}" for doubt in (*current, *diagnosis.doubts)]
    more = ["--json lists more to check."] if len(sentences) > _DOUBTS_MAX else []
    return sentences[:_DOUBTS_MAX] + more


def without_findings(diagnosis: Diagnosis) -> str:
    """Say what the absence of findings means, and how to find out more."""
    if diagnosis.state is not None:
        return _meaning_of_no_finding(diagnosis)
    steps = dict.fromkeys(next_step(cluster.logs) for cluster in diagnosis.clusters)
    return " ".join([_meaning_of_no_finding(diagnosis), *filter(None, steps)])


def _meaning_of_no_finding(diagnosis: Diagnosis) -> str:
    if count := sum(group.count for group in diagnosis.unexplained if not group.is_harmless):
        lines = plural(count, "warning or error", "warnings or errors")
        return f"No cause was identified, but the logs have {lines}."
    if count := len(diagnosis.doubts):
        return f"No cause was identified, but the input has {plural(count, 'item')} to check."
    clusters = [cluster.logs for cluster in diagnosis.clusters]
    remedy = "Add its logs."
    if quiet := sorted({file for logs in clusters for file in logs.quiet_files}):
        remedy = f"Found no gossip messages in {abbreviated(quiet, 4)}; check the log level."
    if not any(logs.logs or checked_titles(logs.nodes) for logs in clusters):
        return f"Nothing could be checked: the settings are missing or variables. {remedy}"
    if not all(logs.logs for logs in clusters):
        return f"No mistake was found, which does not show that the cluster works. {remedy}"
    advice = "If there was an incident, add the logs of other nodes or of a longer period."
    if diagnosis.unexplained:
        return f"No evidence of a fault. The only warnings in the logs are harmless. {advice}"
    spans = (log.last - log.first for logs in clusters if logs.timed for log in logs.logs)
    if max(spans, default=0) < _QUIET_MIN:
        return f"The logs have no warning or error, but are too short to rule out a fault. {advice}"
    return f"No evidence of a fault: the logs have no warning or error. {advice}"


def outages(findings: Sequence[Finding]) -> list[str]:
    """Return a sentence for each outage, with the incidents that led to it."""
    causes: dict[str, list[str]] = {}
    for finding in findings:
        if finding.impact is not None and finding.impact.outage:
            blamed = causes.setdefault(finding.impact.summary, [])
            if finding.confidence != "low":
                blamed.append(blame(finding.cause, finding.nodes))
    return [
        f"Outage: {text}. Cause: {abbreviated(blamed or [_NOT_ESTABLISHED])}."
        for text, blamed in causes.items()
    ]


def headline(finding: Finding) -> str:
    """Return the summary of a finding, marked as a guess if its confidence is low."""
    return f"Unconfirmed: {finding.summary}" if finding.confidence == "low" else finding.summary


def advice_title(finding: Finding) -> str:
    """Return the heading of a finding's advice, which for a guess is conditional."""
    return (
        "What to do once this cause is confirmed" if finding.confidence == "low" else "What to do"
    )


def meaning_of(finding: Finding) -> str:
    """Return the catalog's explanation of a finding's evidence, or "".

    The result is "" unless all lines of the evidence have the same meaning. It is also "" if the
    lines state a cause, because the summary then explains them.
    """
    meanings = {"" if event.cause else event.meaning for event in finding.evidence}
    return meanings.pop() if len(meanings) == 1 else ""


def origin(group: Unexplained) -> str:
    """Say how many lines a group has, and which nodes logged them.

    The peers that the lines are about are named only if there are several.
    """
    writers = abbreviated(sorted(group.writers, key=natural_order), 4)
    when = " around a start or a planned stop" if group.is_transient else ""
    about = f" about {abbreviated(group.peers, 4)}" if len(group.peers) > 1 else ""
    return f"{plural(group.count, 'line')} from {writers}{about}{when}"


def possible_causes(finding: Finding) -> tuple[str, str]:
    """Return a label, and the causes that fit the evidence but are not established."""
    causes = [blame(other.cause, other.nodes) for other in finding.alternatives]
    if finding.confidence == "low":
        return "Possible", ", ".join([blame(finding.cause, finding.nodes), *causes])
    return "Also possible", ", ".join(causes)


def facts(finding: Finding) -> list[str]:
    """Return the cause, confidence, time and pool of a finding, as short phrases."""
    phrases = [blame(finding.cause, finding.nodes), f"{finding.confidence} confidence"]
    if finding.confidence == "low":
        phrases = [_NOT_ESTABLISHED]
    if finding.start is not None and finding.end is not None:
        # The warnings about a fault can stop long before the fault does.
        is_open = any(end is None for _, end in finding.fault.intervals)
        first_seen = f"first seen {period(finding.start, finding.start)}"
        phrases.append(first_seen if is_open else period(finding.start, finding.end))
    if finding.pool == "wan":
        phrases.append("WAN pool")
    return phrases


def blame(cause: str, nodes: Sequence[str]) -> str:
    """Format a cause with its nodes, such as `pause (n4)`."""
    return f"{cause} ({abbreviated(nodes)})" if nodes else cause


def message_of(event: LogEvent) -> str:
    """Return the message of a log line, without its prefixes, level and logger."""
    text = parse_line(event.text).text if event.time or event.topic else event.text
    positions = (text.rfind("memberlist: "), text.rfind("serf: "))
    return text[min((position for position in positions if position >= 0), default=0) :]
