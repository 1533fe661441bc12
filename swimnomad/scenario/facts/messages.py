"""Counts of the warnings that agents log, or would log if they were not simulated."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Literal, NamedTuple

WarningKind = Literal["tcp-only-probe", "refutation", "name-conflict", "dropped-message", "queue"]


class WarningText(NamedTuple):
    """The display text for one type of warning."""

    log_line: str
    """The corresponding log message in Consul, Nomad or Serf."""
    noun: str
    """Singular noun for the counted item."""
    preposition: str
    """The preposition used before the node name when all warnings involve one node."""
    detail: str = ""


WARNING_TEXTS: Mapping[str, WarningText] = {
    "tcp-only-probe": WarningText(
        "Was able to connect to NODE over TCP but UDP probes failed",
        "probe",
        "to or from",
        " that succeeded only over TCP",
    ),
    "refutation": WarningText("Refuting a suspect or dead message", "refutation", "by"),
    "name-conflict": WarningText("Name conflict for NODE", "name conflict", "over"),
    "dropped-message": WarningText(
        "(an incoming message was rejected or timed out)", "discarded message", "at"
    ),
    "queue": WarningText("Queue depth exceeds limit", "broadcast queue overflow", "at"),
}


class AgentWarnings:
    """The warnings of one run."""

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()
        self._common: dict[str, tuple[str, ...]] = {}

    def add(self, kind: WarningKind, *nodes: str, count: int = 1) -> None:
        """Count warnings against both the logging node and the node named in the message."""
        if count:
            self.counts[kind] += count
            common = self._common.get(kind, nodes)
            self._common[kind] = tuple(node for node in common if node in nodes)

    def common_node(self, kind: str) -> str | None:
        """Return the only node that all warnings of a kind involve, if there is one."""
        common = self._common.get(kind, ())
        return common[0] if len(common) == 1 else None
