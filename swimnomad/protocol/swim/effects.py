"""Effects: the actions that a core asks its driver to perform, in order.

Effects are plain values, so tests can compare them and journals can record them. A driver needs no
knowledge of the protocol to execute them.
"""

from typing import Any, Protocol

from swimnomad.base.names import Address, Stream
from swimnomad.base.timers import CancelTimer, SetTimer
from swimnomad.base.values import Value
from swimnomad.protocol.swim.inputs import Timer


class Event(Value, frozen=True):
    """Base class of the events that a core emits to the layer above and to observers."""


class SendDatagram(Value, frozen=True, gc=False):
    """Send `data` as one UDP packet. A send error is treated as packet loss."""

    to: Address
    data: bytes


class OpenStream(Value, frozen=True):
    """Open a TCP connection to `to` and write `data`. Errors are reported as `StreamFailed`.

    The core enforces its own deadlines by emitting `CloseStream`, possibly while the driver is
    still connecting.
    """

    stream: Stream
    to: Address
    data: bytes


class OpenOneWayStream(OpenStream, frozen=True):
    """Like `OpenStream`, for data that gets no reply.

    The driver may report `StreamEnded` as soon as it is connected, without waiting for the peer.
    """


class WriteStream(Value, frozen=True):
    """Write `data` to an open stream."""

    stream: Stream
    data: bytes


class CloseStream(Value, frozen=True):
    """Flush and close the stream. The driver must deliver no further inputs for it."""

    stream: Stream


class Emit(Value, frozen=True, gc=False):
    """Publish an event."""

    event: Event


Effect = (
    SendDatagram
    | OpenStream
    | OpenOneWayStream
    | WriteStream
    | CloseStream
    | SetTimer[Timer]
    | CancelTimer[Timer]
    | Emit
)
"""Union of all effects that a core can request."""


class Core(Protocol):
    """A sans-I/O protocol stack, which takes an input and the current time and returns effects.

    `SwimNode`, `SerfNode` and `NomadCore` implement it, each wrapping the previous one. The
    drivers (`live` and `sim`) depend only on this interface.
    """

    def handle(self, incoming: Any, now: float) -> list[Effect]:  # noqa: ANN401 - each core has its own union
        """Apply one input at `now` (seconds, monotonic); return the effects in order."""
        ...
