"""A node logs that it cannot keep up: it lacks a resource, drops gossip or accepts no writes."""

from functools import partial

from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import explain_stated

_exhausted = partial(
    explain_stated, cause="resource-exhausted", headline="A resource ran out on {node}"
)
_overloaded = partial(explain_stated, cause="overload", headline="Gossip exceeds a limit on {node}")
_stalled = partial(explain_stated, cause="stalled-leader", headline="Writes are stalled on {node}")

RESOURCE_EXHAUSTED = Rule(
    cause="resource-exhausted",
    order=5,
    searches=((SearchStage.MESSAGES, _exhausted),),
    advice=("Free the resource on {node}, or raise its limit.",),
    check="look at the free disk space, open files and memory of {node}",
)
"""Disk space, file descriptors or memory ran out."""
OVERLOAD = Rule(
    cause="overload",
    order=6,
    searches=((SearchStage.MESSAGES, _overloaded),),
    advice=("Look at the CPU usage of {node}, and at how fast members join and leave.",),
    check="see whether the lines repeat, and look at the CPU usage of {node}",
)
"""Queues are full, messages are dropped, or the state is too large."""
STALLED_LEADER = Rule(
    cause="stalled-leader",
    order=8,
    searches=((SearchStage.SERVERS, _stalled),),
    advice=("Check the disk of {node}.",),
    check="look at the disk latency of {node}, and see whether it is still the leader",
)
"""The leader's heartbeats need no disk, so no election replaces it."""
