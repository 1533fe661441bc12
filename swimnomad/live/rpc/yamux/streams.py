"""Per-stream state of a yamux session.

Source: hashicorp/yamux v0.1.2, spec.md, Flow Control.
"""

from typing import Final

WINDOW_BYTES: Final = 262_144
"""The initial window size of a stream in each direction, fixed by the protocol."""


class StreamState:
    """The state of an open stream; only `YamuxSession` modifies it."""

    __slots__ = (
        "credit",
        "id",
        "is_abandoned",
        "is_ended",
        "is_finished",
        "is_live",
        "is_ours",
        "owes_ack",
        "returnable",
        "unread",
        "waits_for_ack",
        "window",
    )

    def __init__(self, stream: int, is_ours: bool) -> None:
        self.id = stream
        self.is_ours = is_ours
        self.credit = WINDOW_BYTES  # send window
        self.window = WINDOW_BYTES  # receive window
        self.unread = 0  # passed on and not consumed
        self.returnable = 0  # consumed and not yet granted again
        self.waits_for_ack = is_ours
        self.owes_ack = not is_ours
        self.is_finished = False  # we sent FIN
        self.is_ended = False  # the peer sent FIN
        self.is_abandoned = False  # incoming data is discarded
        self.is_live = True
