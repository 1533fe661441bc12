"""The lines of a packet trace, as text and as JSON."""

import json

from swimnomad.base.faults import Transport
from swimnomad.base.values import Value
from swimnomad.protocol.wire.describe import Description

NAMES_SHOWN_MAX = 3
FATE_COLUMN = 54
"""The width of the sender, receiver, transport and message, after which the fate is aligned."""
NOTABLE_DELAY = 0.1
"""Seconds from which a text line says when its message was read."""


class TraceLine(Value, frozen=True):
    """One message of a trace.

    Attributes:
        time: When it was sent or, if the sender is not traced, received.
        packet: A number that the messages of one packet share.
        read_at: When the receiver read it; None if it did not, or if the receiver is not traced.
        problem: Why it had no effect, such as `lost: node-3 is killed`.
    """

    time: float
    packet: int
    sender: str
    receiver: str
    transport: Transport
    message: Description
    read_at: float | None = None
    problem: str = ""

    def text(self) -> str:
        """Return the line without its time."""
        route = f"{_word(self.sender)} > {_word(self.receiver)}  {self.transport}"
        line, fate = f"{route}  {self._message_text()}", self.problem
        if not fate and self.read_at is not None and self.read_at - self.time >= NOTABLE_DELAY:
            fate = f"read after {self.read_at - self.time:.3g} s"
        return f"{line:{FATE_COLUMN}}  {_printable(fate)}" if fate else line

    def json(self) -> str:
        """Return the line as a JSON object in ASCII."""
        message = self.message
        return json.dumps(
            {
                "time": round(self.time, 6),
                "packet": self.packet,
                "sender": self.sender,
                "receiver": self.receiver,
                "transport": self.transport,
                "kind": message.kind,
                "serf": message.serf or None,
                "subject": message.subject or None,
                "fields": message.fields,
                "read_at": None if self.read_at is None else round(self.read_at, 6),
                "problem": self.problem or None,
            }
        )

    def _message_text(self) -> str:
        message = self.message
        is_obvious = message.kind == "ping" and message.subject == self.receiver
        subject = "" if is_obvious or not message.subject else _word(message.subject)
        fields = (f"{name}={_value_text(value)}" for name, value in message.fields.items())
        return " ".join(filter(None, (message.kind, message.serf, subject, *fields)))


def _value_text(value: int | str | tuple[str, ...]) -> str:
    if isinstance(value, tuple):
        more = len(value) - NAMES_SHOWN_MAX
        return ",".join(map(_word, value[:NAMES_SHOWN_MAX])) + (f",+{more}" if more > 0 else "")
    return _word(value) if isinstance(value, str) else json.dumps(value)


def _word(text: str) -> str:
    """Quote a peer's text, unless it cannot be mistaken for anything else in a line."""
    is_plain = text.isprintable() and text and not any(char in text for char in ' "=,\\')
    return text if is_plain else json.dumps(text)


def _printable(text: str) -> str:
    return text if text.isprintable() else json.dumps(text)
