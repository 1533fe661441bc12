"""The sentences, tables and matrix that the terminal and the report share, and the report."""

from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from swimnomad.base.prose import abbreviated, plural
from swimnomad.products.catalog import product_named
from swimnomad.tools.diagnose.page import findings_page
from swimnomad.tools.probe.planning import ALL_PAIRS_MAX
from swimnomad.tools.probe.result import ProbedLink, ProbedNode, ProbeResult
from swimnomad.tools.probe.survey import ClusterSurvey
from swimnomad.tools.report.markup import table, tag

MARKS: Final = {"ok": ".", "lossy": "~", "broken": "X", "unknown": "?"}
MATRIX_HINT: Final = (
    "Each row pings the member in each column: . works, ~ loses packets, X is broken, "
    "? has too few replies. Blank is not tested."
)
_CLASSES: Final = {"ok": "seen-alive", "lossy": "seen-suspect", "broken": "seen-failed"}
HEADINGS: Final = ("Member", "Address", "Status", "TCP", "Pings", "RTT", "Largest")


def coverage(result: ProbeResult, survey: ClusterSurvey) -> list[str]:
    """Return sentences that say what was tested."""
    joinable = [seed.address for seed in result.addresses if seed.tcp == "ok" and seed.acks]
    sentences = []
    if joinable:
        sentences.append(
            f"This machine reaches {abbreviated(joinable, 4)}: connections and pings work, and "
            "the key and label, if any, match."
        )
    if members := len(result.members):
        links = len({frozenset((link.source, link.target)) for link in result.links})
        possible = plural(members * (members - 1) // 2, "link")
        rounds = f", in {survey.rounds} rounds" if survey.rounds > 1 else ""
        sentences.append(
            f"Found {plural(members, 'member')} of {survey.product.title}, and tested {links:,} of "
            f"{possible} in {survey.end - survey.start:,.1f} s{rounds}."
        )
    return [*sentences, *(f"Note: {note}" for note in result.notes)]


def all_clear(result: ProbeResult) -> str:
    """Say what the absence of findings means."""
    if not result.links:
        return "No findings, but no link between members was tested."
    if product_named(result.product).serf:
        return "No findings."
    return (
        "No findings. Members that failed more than about 30 s ago are no longer listed, so check "
        "that none is missing."
    )


def shown_members(result: ProbeResult) -> list[ProbedNode]:
    """Return all members of a small cluster, and of a large one those with a problem."""
    if len(result.members) <= ALL_PAIRS_MAX:
        return list(result.members)
    names = {name for finding in result.findings for name in finding.nodes}
    return [member for member in result.members if member.name in names][:ALL_PAIRS_MAX]


def member_row(node: ProbedNode) -> tuple[str, ...]:
    """Return the cells under `HEADINGS`."""
    return (
        node.name or "",
        node.address,
        node.status or "",
        node.tcp or "-",
        f"{node.acks}/{node.pings}" if node.pings else "-",
        "-" if node.rtt_ms is None else f"{node.rtt_ms:g} ms",
        f"{node.largest_packet} B" if node.largest_packet else "-",
    )


def matrix(result: ProbeResult) -> dict[str, list[ProbedLink | None]]:
    """Return the links from each shown member to each, or nothing if none was tested."""
    names = [member.name or "" for member in shown_members(result)]
    links = {(link.source, link.target): link for link in result.links}
    rows = {source: [links.get((source, target)) for target in names] for source in names}
    return rows if any(map(any, rows.values())) else {}


def probe_page(result: ProbeResult, survey: ClusterSurvey) -> str:
    """Return the report. All text from members is escaped."""
    members = table(HEADINGS, [member_row(member) for member in result.members])
    sections = [tag("h2", "Members, from this machine"), members]
    about, links = coverage(result, survey), list(_matrix(result))
    return findings_page("Probe", about, result.findings, all_clear(result), *sections, aside=links)


def _matrix(result: ProbeResult) -> Iterator[Element]:
    def cell(link: ProbedLink | None) -> Element:
        if link is None:
            return tag("td", class_="seen-none")
        title = f"{link.source} to {link.target}: {link.acks} of {link.acks + link.nacks} answered"
        title += "" if link.rtt_ms is None else f", {link.rtt_ms:g} ms"
        return tag("td", MARKS[link.status], class_=_CLASSES.get(link.status), title=title)

    if rows := matrix(result):
        head = tag("tr", tag("td"), *(tag("th", tag("span", name), scope="col") for name in rows))
        body = (
            tag("tr", tag("th", name, scope="row"), *map(cell, row)) for name, row in rows.items()
        )
        yield tag("h2", "Links")
        yield tag("p", MATRIX_HINT, class_="quiet")
        yield tag(
            "div",
            tag("table", tag("thead", head), tag("tbody", *body), class_="matrix"),
            class_="wide",
        )
