"""A server cannot write its Raft log, because its disk is full or read-only."""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.scenario.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import by_writer, has_id, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.wording import node_text


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield each server that has logged such an error."""
    errors = [one for one in case.open(MessageKind.OTHER) if has_id(one, "disk-full")]
    for node, events in by_writer(errors).items():
        if any(has_id(one, "raft-storage") for one in events):
            summary = (
                f"The disk of {node_text(case, node)} is full or read-only. As a leader it steps"
                " down, and as a follower it rejects new entries"
            )
            fault = InferredFault(((events[0].time, last_time(events)),))
            yield Explanation("disk-full", [node], Fit.CERTAIN, summary, events, fault)


RULE = Rule(
    cause="disk-full",
    order=7,
    searches=((SearchStage.MESSAGES, search),),
    advice=("Free space on the volume of the data directory of {node}, or repair it.",),
    check="look at the free space and the mount options of the data directory of {node}",
)
