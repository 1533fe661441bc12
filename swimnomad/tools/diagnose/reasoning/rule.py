"""The interface of a rule."""

import enum
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from swimnomad.tools.diagnose.findings import Cause
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation
from swimnomad.tools.diagnose.reasoning.trouble import Trouble


class SearchStage(enum.IntEnum):
    """When a rule searches. Each sees only the symptoms that earlier ones left unexplained."""

    INJECTED = 0
    """The faults that swimnomad has injected and recorded."""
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
    are the fields of `ProductHints`, and those that `wording.fill_template` adds. A text is omitted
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
    lookalike: Cause = ""
    """A cause that can write the same lines in every log. It is always given as an alternative."""
    may_merge: bool = False
    """Whether the fix lets a node join, which merges two clusters if it has formed its own."""
    is_probed: bool = False
    """Whether `swimnomad probe` can confirm or rule out this cause while it lasts."""
