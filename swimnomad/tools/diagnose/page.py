"""Render a diagnosis as a self-contained HTML report that needs no JavaScript."""

import shlex
from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path
from xml.etree.ElementTree import Element

from swimnomad.base.prose import abbreviated, plural
from swimnomad.products.catalog import product_named
from swimnomad.products.logs.timestamps import rfc3339
from swimnomad.tools.diagnose import charts, descriptions
from swimnomad.tools.diagnose.diagnosis import DiagnosedLogs, Diagnosis
from swimnomad.tools.diagnose.findings import Finding, Repair, Unexplained
from swimnomad.tools.diagnose.reproduction import Reproduction
from swimnomad.tools.diagnose.state.table import who_sees_what
from swimnomad.tools.report.markup import document, table, tag, with_code
from swimnomad.tools.report.overview import overview_style

_FINDINGS_MAX = 100
_LOGS_MAX = 200


def diagnosis_page(diagnosis: Diagnosis, reproduction: Reproduction | None = None) -> str:
    """Return the report. All text from the logs is escaped."""
    state = diagnosis.state
    current = [descriptions.verdict_text(state)] if state else []
    checked = descriptions.invariant_texts(state) if state else []
    logged = [descriptions.without_findings(diagnosis)] if diagnosis.clusters else []
    about = [*checked, *descriptions.doubts(diagnosis), *descriptions.coverage(diagnosis)]
    return findings_page(
        "Diagnosis",
        about,
        diagnosis.findings,
        " ".join([*current, *logged]),
        *(who_sees_what(state.state.readings[-1]) if state else ()),
        *_unexplained(diagnosis.unexplained),
        *chain(*(_charts(cluster, len(diagnosis.clusters)) for cluster in diagnosis.clusters)),
        *(_reproduction(reproduction) if reproduction else ()),
        *((tag("h2", "Logs"), _logs(diagnosis)) if diagnosis.clusters else ()),
        verdict="".join(current),
    )


def findings_page(
    title: str,
    about: Sequence[str],
    findings: Sequence[Finding],
    all_clear: str,
    *sections: Element,
    aside: Sequence[Element] = (),
    verdict: str = "",
) -> str:
    """Return an HTML page that lists findings.

    Args:
        title: The title, to which the number of findings is appended.
        about: Notes that follow the findings.
        findings: The findings. The outages that they caused are stated first.
        all_clear: The text to show if there are no findings.
        sections: Further content for the end of the page.
        aside: Content next to the findings, where they cannot push it off the first screen.
        verdict: The text that precedes the findings, if there are any.
    """
    title += f": {plural(len(findings), 'finding') if findings else 'no findings'}"
    css = overview_style() + Path(__file__).with_name("page.css").read_text(encoding="utf-8")
    answer = tag(
        "div",
        tag("p", verdict, id="summary") if findings and verdict else None,
        *(tag("p", text, class_="outage") for text in descriptions.outages(findings)),
        None if findings else tag("p", all_clear, id="summary"),
        *map(_finding, findings[:_FINDINGS_MAX]),
        *(tag("p", text, class_="about") for text in about),
    )
    columns = tag("div", answer, tag("aside", *aside) if aside else None, class_="columns")
    return document(title, css, tag("h1", title), columns, *sections)


def _finding(finding: Finding) -> Element:
    label, others = descriptions.possible_causes(finding)
    return tag(
        "section",
        tag("h3", descriptions.headline(finding)),
        tag("p", f"Inferred cause: {' · '.join(descriptions.facts(finding))}", class_="quiet"),
        tag("p", tag("b", "Impact: "), f"{finding.impact.summary}.") if finding.impact else None,
        tag("p", tag("b", f"{label}: "), others) if others else None,
        tag("p", tag("b", "To decide: "), *with_code(finding.decide)) if finding.decide else None,
        *_evidence(finding),
        tag("h4", descriptions.advice_title(finding))
        if finding.advice or finding.repairs
        else None,
        *map(_repair, finding.repairs),
        tag("ul", *(tag("li", *with_code(advice)) for advice in finding.advice)),
        class_=f"finding {finding.confidence}",
    )


def _repair(repair: Repair) -> Element:
    steps = []
    for step in repair.steps:
        text = descriptions.step_text(step)
        what = [tag("code", text)] if step.command else with_code(text)
        content = tag("pre", step.content) if step.action == "write" else None
        steps.append(tag("li", "On ", tag("b", shlex.quote(step.node)), ": ", *what, content))
    heading = tag("p", *with_code(descriptions.repair_title(repair)))
    return tag("div", heading, tag("ol", *steps), class_="repair")


def _evidence(finding: Finding) -> Iterator[Element]:
    if finding.observations:
        yield tag("h4", "Evidence")
        results = [(_clock(test.time), test.writer, test.text) for test in finding.observations]
        yield table(("Time (UTC)", "Node", "Result"), results)
    if finding.evidence:
        yield tag("h4", "Logged evidence")
        lines = [
            (
                "" if finding.start is None or not event.time else _clock(event.time),
                event.writer,
                tag("span", f"{Path(event.file).name}:{event.line}", title=event.file),
                tag("code", descriptions.message_of(event), title=event.text),
            )
            for event in finding.evidence
        ]
        yield table(("Time (UTC)", "Writer", "Line", "Message"), lines)


def _clock(time: float) -> str:
    return rfc3339(time)[11:23]


def _unexplained(groups: Sequence[Unexplained]) -> Iterator[Element]:
    rows = [
        (
            descriptions.origin(group),
            "harmless" if group.is_harmless else "",
            tag(
                "span",
                tag("code", descriptions.message_of(group.example), title=group.example.text),
                tag("br"),
                *with_code(f"{group.meaning} {group.check}".strip() or "Not in the catalog."),
            ),
        )
        for group in groups[:_FINDINGS_MAX]
    ]
    if rows:
        yield tag("h2", "Other warnings and errors")
        yield table(("Logged", "Rating", "Message"), rows)


def _key(heading: str, *entries: tuple[str, str]) -> Element:
    marks = (tag("span", tag("i", class_=kind), text) for kind, text in entries)
    return tag("p", tag("b", heading), *marks, class_="key")


def _charts(cluster: DiagnosedLogs, cluster_count: int) -> Iterator[Element]:
    logs = cluster.logs
    if not logs.logs:
        return
    inferred = [finding for finding in cluster.findings if not finding.is_stated]
    for pool in sorted({"lan", *(finding.pool for finding in inferred)}):
        findings = [finding for finding in inferred if finding.pool == pool]
        product = product_named("consul-wan" if pool == "wan" else logs.product)
        suffix = f": {product.title}" if cluster_count > 1 or pool == "wan" else ""
        yield tag("h2", f"Timeline{suffix}")
        hint = "A lane shows what any log says about its node. Times are UTC."
        if len(logs.members) > charts.NODES_MAX:
            hint += f" Only the {charts.NODES_MAX} most affected nodes are shown."
        yield tag("p", hint, class_="quiet")
        marks = [(kind, text) for kind, (text, _) in charts.MARKS.items()]
        yield _key("Logged:", *marks, ("has-log", "period of its own log"))
        yield _key("Inferred:", ("inferred", "duration of the fault"))
        yield tag("div", charts.timeline(logs, findings, pool), class_="wide")
        if (matrix := charts.matrix(logs, findings, pool)) is not None:
            yield tag("h2", f"Who suspects whom{suffix}")
            hint = (
                "Each row counts one node's failed probes of the node in each column. A full "
                "column is a node that its peers cannot reach; a full row is one that reaches none."
            )
            yield tag("p", hint, class_="quiet")
            yield _key("Logged:", *marks[:3])
            yield _key("Inferred:", ("inferred", "named as the accuser in a refutation"))
            yield tag("div", matrix, class_="wide")


def _reproduction(reproduction: Reproduction) -> Iterator[Element]:
    rows = [(row.name, f"{row.logged:,}", row.simulated_range) for row in reproduction.symptoms]
    yield tag("h2", "Reproduction")
    yield table(("Symptom", "Logged", f"Simulated ({plural(reproduction.runs, 'run')})"), rows)
    yield tag("pre", reproduction.yaml)
    yield tag("p", reproduction.remedy)
    if reproduction.tune_command:
        yield tag("pre", reproduction.tune_command)


def _logs(diagnosis: Diagnosis) -> Element:
    rows = [
        (
            log.name if log.named else "unidentified",
            log.address or "–",
            descriptions.period(log.first, log.last) if cluster.logs.timed else "–",
            f"{log.gossip_lines:,}",
            f"{log.skew:+g} s" if log.skew else "–",
            abbreviated(log.files),
        )
        for cluster in diagnosis.clusters
        for log in cluster.logs.logs[:_LOGS_MAX]
    ]
    return table(("Node", "Address", "Period", "Gossip lines", "Inferred skew", "Files"), rows)
