"""Diagnostics for logs and recordings. The protocol does not depend on them.

They go to a listener instead of being emitted as events. Journals record every event, so a new
event type would make journals from earlier versions replay differently.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from swimnomad.base.names import Address, Value


class Remark(Value, frozen=True):
    """Base class of all diagnostics."""


NoteRemark = Callable[[Remark], None]
"""Callback for diagnostics. It must not raise or call the node."""


class StreamOnlyContact(Remark, frozen=True):
    """A member answered a probe over TCP but not over UDP."""

    node: str
    address: Address


class PublicWithoutKey(Remark, frozen=True):
    """The local node is gossiping unencrypted from a public IP address."""

    address: Address


class SuspicionEnded(Remark, frozen=True):
    """A suspicion ended because `node` refuted it, was marked failed or left.

    `confirmations` is the number of distinct accusers after the first. `left` is the number of
    seconds that remained until the timeout. `reserve` is what would have remained with
    2 * `confirmations` + 1 confirmations, and is negative if that timeout had already passed.
    """

    node: str
    confirmations: int
    left: float
    outcome: Literal["refuted", "failed", "left"]
    reserve: float = 0.0


class BroadcastsDropped(Remark, frozen=True):
    """`count` membership broadcasts were dropped because the queue reached `limit`."""

    count: int
    limit: int
