"""The leader accepts no writes. Its heartbeats need no disk, so no election replaces it."""

from __future__ import annotations

from functools import partial

from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import stated

_search = partial(stated, cause="stalled-leader", headline="Writes are stalled on {node}")
RULE = Rule(
    cause="stalled-leader",
    order=8,
    searches=((SearchStage.SERVERS, _search),),
    advice=("Check the disk of {node}.",),
    check="look at the disk latency of {node}, and see whether it is still the leader",
)
