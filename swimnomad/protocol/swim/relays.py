"""The helper's side of an indirect probe: ping the target, then relay its ack or send a nack.

A nack means "your request arrived, but the target did not answer". It lets the requester
distinguish a dead target from a failure of its own network (see `awareness`).

Source: memberlist v0.5.1, net.go, handleIndirectPing.
"""

from swimnomad.base.names import Address, address_at
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.datagrams import Sender
from swimnomad.protocol.swim.timers import RelayTimeout
from swimnomad.protocol.wire.codec import encode, encode_ack
from swimnomad.protocol.wire.messages import IndirectPing, Nack, Ping


class _Relay:
    """A pending indirect ping, with the requester's address and sequence number."""

    __slots__ = ("deadline", "requester", "sequence", "wants_nack")

    def __init__(
        self, requester: Address, sequence: int, deadline: float, *, wants_nack: bool
    ) -> None:
        self.requester = requester
        self.sequence = sequence
        self.deadline = deadline
        self.wants_nack = wants_nack


def reply_address(ip: bytes | None, port: int, source: Address) -> Address:
    """Return the reply address given in a message, falling back to the packet's source."""
    # Prefer the address in the message: the source may be another interface or a NAT router.
    if ip is not None and port and len(ip) in (4, 16):
        return address_at(ip, port)
    return source


class Relays:
    """Pending indirect pings, keyed by the sequence number of the ping we sent."""

    def __init__(self, context: SwimContext, sender: Sender) -> None:
        self._context = context
        self._sender = sender
        self._relays: dict[int, _Relay] = {}

    def on_request(self, request: IndirectPing, source: Address) -> None:
        """Ping a target on behalf of the requester."""
        context = self._context
        config = context.config
        if request.target_ip is None or len(request.target_ip) not in (4, 16):
            context.drop(source, "indirect-ping", "indirect ping without a usable target address")
            return
        if len(request.node) > config.name_bytes_max:
            context.drop(source, "indirect-ping", "indirect ping with too long a name")
            return
        if len(self._relays) >= config.relays_max:
            context.drop(source, "full", f"more than {config.relays_max} indirect pings", "limit")
            return
        requester = reply_address(request.source_ip, request.source_port, source)
        # Use our own sequence number, because the requester's could collide with one of ours.
        sequence = context.next_sequence()
        deadline = context.now + config.probe_timeout
        self._relays[sequence] = _Relay(
            requester, request.sequence, deadline, wants_nack=request.wants_nack
        )
        nack_at = context.now + config.probe_timeout * config.nack_fraction
        context.set_timer(RelayTimeout(sequence), nack_at if request.wants_nack else deadline)
        own = context.own
        ping = Ping(sequence, request.node, own.ip, own.port, own.name)
        target = address_at(request.target_ip, context.port_of(request.target_port))
        self._sender.send_piggybacked(target, encode(ping))

    def on_ack(self, sequence: int) -> None:
        """Relay the target's ack to the node that requested the indirect ping."""
        relay = self._relays.pop(sequence, None)
        if relay is not None:
            self._context.cancel_timer(RelayTimeout(sequence))
            # Drop the payload: the target's coordinate is useless without a measured RTT.
            self._sender.send_piggybacked(relay.requester, encode_ack(relay.sequence))

    def on_timeout(self, timer: RelayTimeout) -> None:
        """Send a nack. If it is sent early because of `nack_fraction`, keep waiting for the ack."""
        relay = self._relays.get(timer.sequence)
        if relay is None:
            return
        if relay.wants_nack:
            relay.wants_nack = False
            self._sender.send_piggybacked(relay.requester, encode(Nack(relay.sequence)))
        if relay.deadline > self._context.now:
            self._context.set_timer(timer, relay.deadline)
        else:
            del self._relays[timer.sequence]
