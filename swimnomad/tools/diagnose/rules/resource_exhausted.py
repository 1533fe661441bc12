"""A node has run out of disk space, file descriptors or memory, and says so in an error."""

from __future__ import annotations

from functools import partial

from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import stated

_search = partial(stated, cause="resource-exhausted", headline="A resource ran out on {node}")
RULE = Rule(
    cause="resource-exhausted",
    order=5,
    searches=((SearchStage.MESSAGES, _search),),
    advice=("Free the resource on {node}, or raise its limit.",),
    check="look at the free disk space, open files and memory of {node}",
)
