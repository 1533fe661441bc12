"""An instance that no longer sends heartbeats stays in a dskit ring.

Ring entries outlive memberlist's members: only a graceful shutdown or a forget removes one.
"""

import re
from collections.abc import Iterator

from swimnomad.base.prose import abbreviated
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import has_id, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage

_INSTANCES = re.compile(r"instance (\S+) past heartbeat|unhealthy instances: ([\w.:,\[\]-]+)")


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield one explanation for the unhealthy instances that no other fault accounts for."""
    events = [
        event
        for event in case.open(MessageKind.RING_STALE, MessageKind.RING_FAILED)
        if not event.harmless and not has_id(event, "ring-empty")
    ]
    matches = (match for event in events for match in _INSTANCES.finditer(event.text))
    nodes = sorted(
        {node for match in matches for node in (match[1] or match[2]).split(",") if node}
    )
    # Unless an instance is named, there may just be fewer than the replication factor needs.
    if not nodes:
        return
    summary = f"The ring has no recent heartbeat from {abbreviated(nodes)}, but"
    summary += " still lists " + ("it" if len(nodes) == 1 else "them")
    # A writer that was paused finds every entry expired for a moment.
    is_lasting = last_time(events) - events[0].time > case.slack
    is_stated = any(event.kind is MessageKind.RING_STALE for event in events)
    fit = Fit.LIKELY if is_stated or is_lasting else Fit.PLAUSIBLE
    yield Explanation("stale-ring-entry", nodes, fit, summary, events)


RULE = Rule(
    cause="stale-ring-entry",
    order=93,
    searches=((SearchStage.OUTAGES, search),),
    advice=(
        "If the instance is running, its heartbeats do not arrive: see whether {members} lists it."
        " Forgetting it only hides that. If it is stopped, start it again; nothing is lost.",
        "Only if it is gone for good, select Forget on the `/ring` page. Data that only it had is"
        " lost. Stop instances gracefully, so that they remove their own entries.",
    ),
    check="look for unhealthy instances on the `/ring` page, and see whether they are running",
)
