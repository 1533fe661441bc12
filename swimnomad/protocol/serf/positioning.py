"""Updates the local network coordinate from the acks to probes."""

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.coordinates import distance
from swimnomad.protocol.serf.events import MessageDropped
from swimnomad.protocol.swim.events import PingCompleted
from swimnomad.protocol.wire.coordinates import decode_coordinate_untrusted


class Positioning:
    """Feeds RTT samples from completed probes into the node's coordinate."""

    def __init__(self, context: SerfContext) -> None:
        self._context = context

    def on_ping_completed(self, event: PingCompleted, now: float) -> None:
        """Update the coordinate from an ack. Peers without coordinates send an empty payload."""
        context = self._context
        context.emit(event)
        if not event.payload or context.coordinates is None:
            return
        before = context.coordinates.own
        try:
            other = decode_coordinate_untrusted(event.payload)
            error = context.coordinates.update(event.node, other, event.rtt)
        except MalformedMessage as malformed:
            error = str(malformed)
        if error:
            context.count("coordinate.rejected")
            context.emit(MessageDropped(f"coordinate of {event.node!r}: {error}"))
            return
        if event.rtt == 0:
            context.count("coordinate.zero-rtt")
        if context.note_sample is not None:
            moved = distance(before, context.coordinates.own) * 1000
            context.note_sample("serf.coordinate.adjustment-ms", moved)
