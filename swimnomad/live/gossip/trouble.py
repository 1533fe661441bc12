"""What goes wrong at the sockets of an endpoint. The protocol copes; people should know."""

from __future__ import annotations

from swimnomad.base.names import Address
from swimnomad.protocol.swim.remarks import Remark


class SendFailed(Remark, frozen=True):
    """The system did not take a datagram; `reason` in its words."""

    to: Address
    reason: str


class ReceiveFailed(Remark, frozen=True):
    """The system could not hand over a datagram."""

    reason: str


class AcceptFailed(Remark, frozen=True):
    """The system could not hand over a connection; mostly it is out of files."""

    reason: str


class DatagramDropped(Remark, frozen=True):
    """A datagram was thrown away: too many inputs wait for the core."""

    source: Address


class StreamRefused(Remark, frozen=True):
    """A connection was closed at once: too many are open."""

    source: Address
