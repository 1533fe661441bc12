"""The interface of a rule."""

from __future__ import annotations

import enum
import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from swimnomad.tools.diagnose.findings import Alternative, Cause, InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.events import last_time

if TYPE_CHECKING:
    from swimnomad.tools.diagnose.reasoning.case import PoolCase
    from swimnomad.tools.diagnose.reasoning.trouble import Trouble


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

    @cached_property
    def span(self) -> tuple[float, float]:
        """Its start and end. The end is infinite if the fault outlasts the logs."""
        times = [min(event.time for event in self.events), last_time(self.events)]
        times += [math.inf if t is None else t for pair in self.fault.intervals for t in pair]
        return min(times), max(times)

    @property
    def breaks_connections(self) -> bool:
        """Whether it can account for failed TCP connections, and so for an outage."""
        return self.cause not in ("udp-blocked", "stray-client") and not self.fault.is_udp_only


class SearchStage(enum.IntEnum):
    """When a rule searches. Each sees only the symptoms that earlier ones left unexplained."""

    MESSAGES = 1
    """Causes with an error message of their own."""
    GROUPS = 2
    """Causes that affect many nodes at once."""
    NODES = 3
    """The trouble of single nodes is judged."""
    LEFTOVERS = 4
    """Scattered gossip symptoms."""
    SERVERS = 5
    """Raft and RPC errors that no gossip fault accounts for."""
    OUTAGES = 6
    """Lost leaders and failed ring requests that still have no cause."""


class Rule(NamedTuple):
    """How to recognise one cause, and what to do about it.

    In `advice` and `check`, `{node}` stands for the nodes at fault, and the other placeholders
    are the fields of `ProductHints`, and those that `wording.filled` adds. A text is omitted
    if one of its placeholders is empty for the product.
    """

    cause: Cause
    order: int
    """Within a stage, lower numbers search first. They also win among equally good fits."""
    advice: Sequence[str]
    check: str
    """The log or command that would confirm this cause, as a clause that starts in lower case."""
    judge: Callable[[Trouble], Assessment | None] | None = None
    """Rates the cause for one node's symptoms; None means that they contradict it."""
    searches: Sequence[tuple[SearchStage, Callable[[PoolCase], Iterable[Explanation]]]] = ()
    """Functions that find incidents in the whole pool, and mark their symptoms as explained."""
    is_tunable: bool = False
    """Whether gossip settings can reduce the symptoms."""
    is_harmless: bool = False
    needs_two_views: bool = False
    """Whether one node's log cannot tell this cause from others, so its confidence is low."""
    is_probed: bool = False
    """Whether `swimnomad probe` can confirm or rule out this cause while it lasts."""
