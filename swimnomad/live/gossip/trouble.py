"""Diagnostics for socket-level problems that the protocol tolerates but operators should see."""

from __future__ import annotations

from swimnomad.base.names import Address
from swimnomad.protocol.swim.remarks import Remark


class SendFailed(Remark, frozen=True):
    """A datagram could not be sent; `reason` is the system's error message."""

    to: Address
    reason: str


class ReceiveFailed(Remark, frozen=True):
    """Receiving a datagram failed."""

    reason: str


class AcceptFailed(Remark, frozen=True):
    """Accepting a connection failed, usually for lack of file descriptors."""

    reason: str


class DatagramDropped(Remark, frozen=True):
    """A datagram was dropped because the core's inbox was full."""

    source: Address


class StreamRefused(Remark, frozen=True):
    """A connection was closed immediately because too many were open."""

    source: Address
