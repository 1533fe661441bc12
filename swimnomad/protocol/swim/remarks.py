"""Remarks: information for logs and records that no rule depends on.

They go to a listener and are not events. Events are effects, and journals contain every effect:
with a new kind of event, journals of earlier versions would no longer replay equal.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from swimnomad.base.names import Address, Value


class Remark(Value, frozen=True):
    """Base of all remarks."""


NoteRemark = Callable[[Remark], None]
"""Called with each remark; must neither raise nor call back."""


class StreamOnlyContact(Remark, frozen=True):
    """A member answered a probe over TCP, and none of the datagrams before it."""

    node: str
    address: Address


class PublicWithoutKey(Remark, frozen=True):
    """This node gossips in the clear from an address of the public internet."""

    address: Address


class SuspicionEnded(Remark, frozen=True):
    """This node no longer suspects `node`, which refuted, or is now `failed` or has `left`.

    `confirmations`: distinct accusers after the first; `left`: how many seconds later it would have
    been declared failed; `reserve`: the same if twice as many accusers had confirmed and one more,
    below 0 if it would have been earlier.
    """

    node: str
    confirmations: int
    left: float
    outcome: Literal["refuted", "failed", "left"]
    reserve: float = 0.0


class BroadcastsDropped(Remark, frozen=True):
    """`count` membership broadcasts were dropped because `limit` of them waited."""

    count: int
    limit: int
