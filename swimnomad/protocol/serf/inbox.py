"""Decodes the Serf messages that the gossip layer delivers, and passes them to their handlers."""

from collections.abc import Callable, Mapping
from typing import Any

from swimnomad.base.names import address_at
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import MessageDropped
from swimnomad.protocol.swim.events import UserMessageReceived
from swimnomad.protocol.swim.inputs import SendUserMessage
from swimnomad.protocol.wire.serf_bodies import Relay
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted

Handler = Callable[[Any, bytes, float], None]
"""Called with a message, its bytes and the time."""


class SerfInbox:
    """The receiver of a node's Serf messages. `handlers` has a function for each class."""

    __slots__ = ("_context", "_handlers")

    def __init__(self, context: SerfContext, handlers: Mapping[type, Handler]) -> None:
        self._context = context
        self._handlers: dict[type, Handler] = {**handlers, Relay: self._on_relay}

    def on_message(self, event: UserMessageReceived, now: float) -> None:
        """Handle a message, or report why it is dropped."""
        if self._context.note_sample is not None:
            self._context.note_sample("serf.msgs.received", len(event.payload))
        try:
            message = decode_serf_untrusted(event.payload)
        except MalformedMessage as error:
            self._context.emit(MessageDropped(str(error), error.category))
            return
        handler = self._handlers.get(type(message))
        if handler is None:
            reason = f"nobody waits for a {type(message).__name__}"
            self._context.emit(MessageDropped(reason))
            return
        handler(message, event.payload, now)

    def _on_relay(self, relay: Relay, payload: bytes, now: float) -> None:
        """Forward a relayed message, undecoded, to its destination, which may be this node."""
        ip = relay.ip or b""
        if len(ip) not in (4, 16) or not relay.port or not relay.inner:
            reason = "a relay without a destination or without a message"
            self._context.emit(MessageDropped(reason))
            return
        to = address_at(ip, relay.port)
        self._context.orders.append(SendUserMessage(to, relay.inner, relay.node))
