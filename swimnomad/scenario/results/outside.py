"""The sentences about the outside members of a served cluster, for results and `cluster status`."""

from msgspec.structs import replace

from swimnomad.base.prose import plural, times
from swimnomad.base.texts import printable
from swimnomad.protocol.cluster_views import OutsideMember, OutsideReport
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.spec.units import show_seconds

MEMBERS_SHOWN = 10


def lag_warning(report: OutsideReport) -> str:
    """Return the warning that the simulator was too slow for real peers; empty if it was not."""
    if not report.lags:
        return ""
    return (
        f"The simulator missed the probe timeout of {show_seconds(report.probe_timeout_s)} "
        f"{times(report.lags)}, with delays of up to "
        f"{show_seconds(report.longest_delay_s)}, so it may have caused any flap. "
        "Use fewer nodes, or free a CPU core."
    )


def outside_sentences(report: OutsideReport) -> list[str]:
    """Describe the outside members, and the latest refusal."""
    sentences = [_member_sentence(member) for member in report.members[:MEMBERS_SHOWN]]
    if others := report.members[MEMBERS_SHOWN:]:
        sentences.append(f"The JSON lists {plural(len(others), 'more outside member')}.")
    if report.refusal:
        sentences.append(f"Refused: {report.refusal}.")
    if report.members:
        sentences.append("With outside members, the run does not repeat from its seed.")
    return list(map(printable, sentences))


def with_outside(result: Result, report: OutsideReport) -> Result:
    """Add the outside members to a result. A lag goes first, since it may explain the rest."""
    notes = outside_sentences(report)
    if report.members:
        notes.append("Checks and figures cover only the simulated nodes.")
    headline = f"{lag_warning(report)} {result.headline}".lstrip()
    return replace(
        result,
        outside=report,
        headline=headline,
        summary=(headline, *result.summary[1:], *notes),
        notes=(*result.notes, *notes),
    )


def _member_sentence(member: OutsideMember) -> str:
    views = [f"{status} on {plural(count, 'node')}" for status, count in member.seen.items()]
    listed = ", ".join(views) or "on no running node's list"
    events = f" ({plural(member.failure_events, 'failure event')})" * bool(member.failure_events)
    return f"Outside member {member.name} at {member.address} is {listed}{events}."
