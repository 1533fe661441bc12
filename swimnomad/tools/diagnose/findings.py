"""The result of a diagnosis. Times are seconds since the Unix epoch, as in the log events."""

from __future__ import annotations

from typing import Literal

from swimnomad.base.names import Value
from swimnomad.tools.diagnose.model import LogEvent, Pool

Cause = str
"""The identifier of a cause, such as `crash`. Each module in `rules` defines one."""
Confidence = Literal["high", "medium", "low"]


class Alternative(Value, frozen=True):
    """Another explanation that fits the same evidence."""

    cause: Cause
    nodes: tuple[str, ...]


class Observation(Value, frozen=True):
    """Evidence that is not a log line: the result of a test that `probe` made."""

    time: float
    writer: str
    """The node that made the test."""
    text: str


class InferredFault(Value, frozen=True):
    """Estimated parameters of the fault, from which a scenario can be written."""

    intervals: tuple[tuple[float, float | None], ...] = ()
    """Start and end of each occurrence. The end is None if the fault outlasts the logs."""
    loss: float | None = None
    """Fraction of UDP packets lost in each direction, for `packet-loss` and `cluster-wide`."""
    is_udp_only: bool = False
    """Whether TCP was spared by the loss."""
    sides: tuple[tuple[str, ...], ...] = ()
    """The sides of a partition, smallest first. For `udp-blocked`, set if only the paths between
    two groups are blocked."""
    addresses: tuple[str, ...] = ()
    """The addresses involved: old and new, both claimants, or the advertised one."""


class Finding(Value, frozen=True):
    """One incident and its most likely cause. All strings may contain untrusted names."""

    cause: Cause
    nodes: tuple[str, ...]
    """The nodes at fault; empty if all are affected alike. A node whose name is unknown appears
    under its address, or under the label of its log."""
    confidence: Confidence
    start: float | None
    """The first symptom (`from` in JSON), or None if the lines have no timestamps."""
    end: float | None
    """The last symptom (`to` in JSON)."""
    summary: str
    """One sentence that says what happened and why the logs show it."""
    evidence: tuple[LogEvent, ...] = ()
    """A few representative lines."""
    alternatives: tuple[Alternative, ...] = ()
    decide: str = ""
    """The log or command that would decide between the alternatives; empty if there are none."""
    advice: tuple[str, ...] = ()
    """What to check or change for this product, one sentence or two each."""
    fault: InferredFault = InferredFault()
    pool: Pool = "lan"
    is_tunable: bool = False
    """Whether gossip settings can reduce the symptoms."""
    observations: tuple[Observation, ...] = ()
    """Test results, which are shown as evidence."""
