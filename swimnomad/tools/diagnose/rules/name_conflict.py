"""Two running nodes have the same name, or the same node ID.

Peers reject the second address, while the first keeps answering probes.
"""

import re
from collections import defaultdict
from collections.abc import Iterator

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.conflicts import (
    claimed_addresses,
    conflicts_by_name,
    is_old_address_dead,
    witnesses,
)
from swimnomad.tools.diagnose.reasoning.events import has_id
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import events_of
from swimnomad.tools.diagnose.reasoning.wording import fill_template, node_text

_NODE_ID = re.compile(r"conflicting node ID '([^']*)'")
_OWNER = re.compile(r"with member '([^']*)'")


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield each name that two running nodes claim."""
    for node, events in conflicts_by_name(case).items():
        if is_old_address_dead(case, node, events):
            continue
        first, second = claimed_addresses(case, node, events)
        start, end = events[0].time, events[-1].time
        symptoms = case.explain_node(node, start - case.slack, end + case.linger)
        summary = f"Two nodes claim the name {node}"
        summary += f", at {first or 'this address'} and {second}" if second else ""
        # After a restart at a new address, some peer would mark the old one failed.
        is_clear = len(witnesses(case, node, start)) > 1
        if is_clear:
            summary += "; no peer marked the first failed, so both are running"
        yield Explanation(
            "name-conflict",
            (node,),
            Fit.CERTAIN if is_clear else Fit.LIKELY,
            summary,
            [*events, *events_of(symptoms)],
            InferredFault(((start, end),), addresses=(first, second)),
            () if is_clear else (Alternative("address-change", (node,)),),
        )
    yield from _duplicate_ids(case)


def _duplicate_ids(case: PoolCase) -> Iterator[Explanation]:
    """Yield one explanation per node ID. Each of its two owners names the other."""
    by_id: dict[str, list[LogEvent]] = defaultdict(list)
    for event in case.open(MessageKind.MERGE_REFUSED):
        if has_id(event, "duplicate-node-id") and event.subject:
            node_id = _NODE_ID.search(event.detail)
            by_id[node_id[1] if node_id else event.subject].append(event)
    for events in by_id.values():
        # A member names the newcomer that it refuses, and the newcomer names that member.
        refusals = [event for event in events if "this agent" not in event.detail]
        node, other = events[0].writer, events[0].subject
        if refusals:
            owner = _OWNER.search(refusals[0].detail)
            node, other = refusals[0].subject, owner[1] if owner else "another member"
        summary = f"{node_text(case, node)} has the same node ID as {other}, so it is refused"
        fault = InferredFault(((events[0].time, events[-1].time),))
        advice = [fill_template(case, "{new_id}.") or events[0].check]
        yield Explanation("name-conflict", (node,), Fit.LIKELY, summary, events, fault, (), advice)


RULE = Rule(
    cause="name-conflict",
    order=3,
    searches=((SearchStage.MESSAGES, search),),
    advice=(
        "Give the newer of the two a unique value of {name}, and leave the original running. A"
        " cloned VM, image or data directory is the usual source.",
    ),
    check="see whether processes run at both addresses of {node}",
)
