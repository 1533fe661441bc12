"""What a rule concludes."""

import enum
import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from swimnomad.tools.diagnose.findings import Alternative, Cause, InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.events import last_time

_SPARING_TCP = ("udp-blocked", "stray-client", "lost-events", "leave-storm")


class Fit(enum.IntEnum):
    """How well a cause fits the evidence."""

    POSSIBLE = 1
    """Nothing contradicts it."""
    PLAUSIBLE = 2
    """Part of its signature is there."""
    LIKELY = 3
    """Its signature is there, but a log that could contradict it is missing."""
    CERTAIN = 4
    """Its signature is there, and the usual other causes are ruled out."""


class Assessment(NamedTuple):
    """A rule's opinion on the trouble of one node."""

    fit: Fit
    summary: str
    """What happened and why the logs show it, without a full stop."""
    fault: InferredFault = InferredFault()
    events: Sequence[LogEvent] = ()
    """Evidence besides the node's symptoms."""
    is_shown: bool = True
    """False if no line shows the cause, and it merely fits. The confidence is then low."""


@dataclass(frozen=True, eq=False)
class Explanation:
    """An incident that a rule has found. `analysis` turns it into a `Finding`."""

    cause: Cause
    nodes: Sequence[str]
    fit: Fit
    summary: str
    events: Sequence[LogEvent]
    """Every line that it explains."""
    fault: InferredFault = field(default_factory=InferredFault)
    alternatives: Sequence[Alternative] = ()
    advice: Sequence[str] = ()
    """Finished sentences that replace the rule's advice."""
    check: str = ""
    """A finished clause that replaces the rule's check."""
    injected: tuple[float, float] | None = None
    """Its recorded start and end, if swimnomad has injected it."""

    @cached_property
    def span(self) -> tuple[float, float]:
        """Its start and end. The end is infinite if the fault outlasts the logs."""
        times = [min(event.time for event in self.events), last_time(self.events)]
        times += (math.inf if time is None else time for time in chain(*self.fault.intervals))
        return min(times), max(times)

    @property
    def breaks_connections(self) -> bool:
        """Whether it can account for failed TCP connections, and so for an outage."""
        return self.cause not in _SPARING_TCP and not self.fault.is_udp_only
