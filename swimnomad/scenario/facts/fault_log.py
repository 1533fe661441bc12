"""Logs the start and end of each fault, and attributes failure events to faults."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import NamedTuple


class FaultKind(NamedTuple):
    """A type of fault, and its effect on gossip and Raft."""

    word: str
    """Its name in results: the keyword of the step that injects it, if there is one."""
    ends_process: bool = False
    affects_gossip: bool = True
    stops_raft: bool = False
    """Whether a server that runs and is reachable still cannot commit."""
    noun: str = ""
    """Its display name, if that depends on the step's arguments."""
    severity: float = 1.0
    """The approximate fraction of the affected packets that it loses or makes late."""
    is_udp_only: bool = False

    @property
    def hinders_live_nodes(self) -> bool:
        """Whether the fault can get a node marked failed although its process exists."""
        return self.affects_gossip and not self.ends_process


CRASH = FaultKind("kill", ends_process=True)
LEAVE = FaultKind("leave", ends_process=True)
PAUSE = FaultKind("pause")
NETWORK_LOSS = FaultKind("network-loss")
NETWORK_STALL = FaultKind("network-stall")
"""The faults of a scenario's `network` section, which no step injects."""
NEGLIGIBLE = 0.1
"""The fraction of the worst fault's severity below which another fault is not blamed."""


@dataclass(eq=False)
class Fault:
    """One injection of a fault."""

    kind: FaultKind
    start: float
    nodes: Collection[str] | None
    """The faulty nodes; None for the whole network."""
    other_side: Collection[str] | None = None
    """The nodes that `nodes` are partitioned from; None unless this is a partition."""
    end: float = math.inf

    def separates(self, one: str, other: str) -> bool:
        """Return whether this is a partition between the two nodes."""
        nodes, far = self.nodes, self.other_side
        if nodes is None or far is None:
            return False
        return (one in nodes and other in far) or (other in nodes and one in far)

    def is_on(self, node: str) -> bool:
        """Return whether this fault specifically targets the node and is not a partition."""
        return self.other_side is None and self.nodes is not None and node in self.nodes


class Blame(NamedTuple):
    """The fault that best explains why one node marked another failed."""

    fault: Fault | None
    node: str | None = None
    """Which of the two nodes has the fault; None if it is not specific to either."""
    across_partition: bool = False

    def cause(self, now: float) -> tuple[str | None, str | None, float | None, bool]:
        """Return the `fault`, `fault_node`, `fault_start_s` and `fault_had_ended` of a result."""
        if (fault := self.fault) is None:
            return None, None, None, False
        start = round(fault.start, 6) if fault.start > -math.inf else None
        return fault.kind.word, self.node, start, fault.end <= now


class FaultLog:
    """All faults of a run, in the order in which they started.

    Args:
        grace: Seconds after a fault in which a suspicion that it caused may still expire.
    """

    def __init__(self, grace: float) -> None:
        self.all: list[Fault] = []
        self._recent: list[Fault] = []
        self.grace = grace
        self.on_added: Callable[[], None] | None = None

    def add(self, fault: Fault) -> Fault:
        """Log a fault that starts now, and return it. The caller sets its `end` later."""
        self.all.append(fault)
        self._recent.append(fault)
        if self.on_added is not None:
            self.on_added()
        return fault

    def recent(self, now: float) -> Sequence[Fault]:
        """Return the faults that are active, or ended less than the grace period ago."""
        self._recent = [fault for fault in self._recent if now <= fault.end + self.grace]
        return self._recent

    def blame(self, now: float, observer: str, subject: str) -> Blame:
        """Return the fault that best explains why `observer` marked `subject` failed.

        That is the earliest active partition between them, if there is one.
        Otherwise it is the most specific one that is not negligible, and then the most severe.
        """
        ranked: list[tuple[int, Fault, Blame]] = []
        for fault in self.recent(now):
            is_active = now < fault.end
            if not fault.kind.affects_gossip:
                continue
            if fault.separates(observer, subject):
                rank, blame = 2, Blame(fault, across_partition=True)
                if is_active:
                    return blame
            elif fault.is_on(subject):
                rank, blame = 1 if is_active else 2, Blame(fault, subject)
            elif fault.is_on(observer) and not fault.kind.ends_process:
                # A node that receives nothing accuses its healthy peers.
                rank, blame = 3 if is_active else 4, Blame(fault, observer)
            elif fault.nodes is None or fault.other_side is not None:
                # After a partition, each side gossips its failure events to the other.
                rank, blame = 4, Blame(fault)
            else:
                continue
            ranked.append((rank, fault, blame))
        least = NEGLIGIBLE * max((fault.kind.severity for _, fault, _ in ranked), default=0.0)
        orders = [
            ((rank, -fault.kind.severity, -fault.end, -fault.start), blame)
            for rank, fault, blame in ranked
            if fault.kind.severity >= least
        ]
        return min(orders, key=itemgetter(0))[1] if orders else Blame(None)
