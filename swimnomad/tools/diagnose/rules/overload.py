"""A node cannot keep up: its queues are full, it drops messages, or the state is too large."""

from __future__ import annotations

from functools import partial

from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import stated

_search = partial(stated, cause="overload", headline="Gossip exceeds a limit on {node}")
RULE = Rule(
    cause="overload",
    order=6,
    searches=((SearchStage.MESSAGES, _search),),
    advice=("Look at the CPU usage of {node}, and at how fast members join and leave.",),
    check="see whether the lines repeat, and look at the CPU usage of {node}",
)
