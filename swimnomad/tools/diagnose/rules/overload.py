"""A node cannot keep up: its queues are full, it drops messages, or the state is too large."""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.explanation import Explanation
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import stated


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the nodes that say that they dropped or refused something."""
    return stated(case, "overload", "Gossip exceeds a limit on {node}")


RULE = Rule(
    cause="overload",
    order=6,
    searches=((SearchStage.MESSAGES, search),),
    advice=("Look at the CPU usage of {node}, and at how fast members join and leave.",),
    check="see whether the lines repeat, and look at the CPU usage of {node}",
)
