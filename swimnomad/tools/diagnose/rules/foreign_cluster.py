"""Nodes of another cluster send gossip here, usually because an address was reused.

They use another label or datacenter, or ping a member that this cluster never had.
"""

from collections.abc import Iterator
from dataclasses import replace

from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import grouped, has_id
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rejections import outsiders
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import from_catalog
from swimnomad.tools.diagnose.reasoning.symptoms import MOST
from swimnomad.tools.diagnose.reasoning.wording import node_text, nodes_text

SUFFIX_LENGTH = 8
"""Number of random hex digits that dskit appends to a node name."""


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield each node that is in contact with another cluster."""
    kinds = MessageKind.WRONG_LABEL, MessageKind.MERGE_REFUSED, MessageKind.UNEXPECTED_PING
    # Judge repeated lines like the first one, because they continue after two clusters merge.
    decided: dict[tuple[object, ...], bool] = {}
    events = []
    for event in _without_probes(case, case.open(*kinds)):
        key = event.kind, event.log, event.subject, host_of(event.address)
        if key not in decided:
            decided[key] = _is_foreign(case, event)
        if decided[key]:
            events.append(event)
    # A damaged packet may hold any name, but another cluster keeps asking for the same few.
    pings = [event for event in events if event.kind is MessageKind.UNEXPECTED_PING]
    if len({ping.subject for ping in pings}) > max(MOST * len(pings), 1):
        events = [event for event in events if event.kind is not MessageKind.UNEXPECTED_PING]
    for node, peers, lines, is_corroborated in outsiders(case, events):
        first = {event.kind: event for event in reversed(lines)}
        alternatives = []
        if label := first.get(MessageKind.WRONG_LABEL):
            reason = f'messages with the label "{label.detail}" were discarded'
        elif MessageKind.MERGE_REFUSED in first:
            reason = "a merge was refused because the datacenter, segment or pool differs"
        else:
            reason = f"pings arrived for {lines[0].subject}, which is not a member here"
            if not any(case.log_of(event).starts for event in lines):
                alternatives.append(Alternative("address-change", (lines[0].subject,)))
        summary = (
            f"{node_text(case, node)} is not in the same cluster as {nodes_text(case, peers)}:"
            f" {reason}"
        )
        fit = Fit.CERTAIN if is_corroborated else Fit.LIKELY
        fit = Fit.PLAUSIBLE if lines == pings[:1] else fit  # One ping may be damaged.
        fault = InferredFault(((lines[0].time, lines[-1].time),))
        yield Explanation("foreign-cluster", (node,), fit, summary, lines, fault, alternatives)
    for node, rejections in grouped(case.stating("foreign-cluster"), case.peer_of).items():
        headline = f"{node} is not accepted as a member"
        yield replace(from_catalog("foreign-cluster", [node], headline, rejections), fit=Fit.LIKELY)


def _without_probes(case: PoolCase, events: list[LogEvent]) -> Iterator[LogEvent]:
    """Omit the lines about a single attempt, without a label, from a host that is not a member.

    `swimnomad probe` makes such an attempt. Another cluster would keep trying.
    """
    for host, lines in grouped(events, lambda event: host_of(event.address)).items():
        is_bare = any(line.kind is MessageKind.WRONG_LABEL and not line.detail for line in lines)
        if not is_bare or case.logs.names_at(host) or lines[-1].time - lines[0].time > case.gap:
            yield from lines


def _is_foreign(case: PoolCase, event: LogEvent) -> bool:
    if event.kind is MessageKind.MERGE_REFUSED:
        return has_id(event, "wrong-datacenter", "wrong-segment")
    if event.kind is MessageKind.WRONG_LABEL:
        return True
    if event.address.startswith(("127.", "[::1]")):
        return False
    # Within one cluster, such pings are for the previous process at this address. Loki and its
    # relatives restart under the same name with a new random suffix.
    stem, _, suffix = event.subject.rpartition("-")
    own_stems = event.writer, event.writer.rpartition("-")[0]
    if stem and stem in own_stems and len(suffix) == SUFFIX_LENGTH:
        return False
    sender = case.directory.name_at(event.address, event.time)
    # Only earlier joins prove membership: a later join may be the result of a merge.
    joins = (case.about(name, MessageKind.JOINED) for name in (event.subject, sender))
    if any(seen and seen[0].time < event.time for seen in joins):
        return False
    # Without Serf, most products do not log joins.
    return case.knows_members or not {event.subject, sender} & case.members


RULE = Rule(
    cause="foreign-cluster",
    order=2,
    searches=((SearchStage.MESSAGES, search),),
    advice=(
        "{isolate}, so that a reused address cannot merge two clusters.",
        "Look for foreign names in {members}. If the clusters have merged, separate them first:"
        " entries that are removed before that come back.",
    ),
    may_merge=True,
    check="find out which cluster {node} belongs to, and who had its address before",
)
