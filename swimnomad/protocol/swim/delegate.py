"""Calls from the gossip layer to the layer above (memberlist's hooks)."""

from collections.abc import Container, Sequence, Sized
from typing import Protocol

from swimnomad.protocol.swim.events import NodeView


class Delegate(Protocol):
    """Synchronous hooks that the gossip layer calls while handling an input.

    A hook must not raise or call back into the node, which is in the middle of an update.
    Notifications that need no answer (joins, leaves, user messages) are events instead.
    """

    @property
    def pending(self) -> Sized:
        """A collection that is empty unless a message waits to be gossiped. It is read once."""
        ...

    @property
    def duplicates(self) -> Container[bytes]:
        """The payloads of user messages that would have no effect. It is read once."""
        ...

    def broadcasts(self, overhead: int, limit: int, now: float) -> list[bytes]:
        """Return application messages that fit in `limit` bytes, at `overhead` extra bytes each.

        Called for each packet that still has space after the membership broadcasts.
        """
        ...

    def local_state(self, is_join: bool) -> bytes:
        """Return the application state for an outgoing push/pull. May be empty."""
        ...

    def ack_payload(self) -> bytes:
        """Return the payload for the ack to a direct UDP ping. May be empty."""
        ...

    def refuse_alive(self, node: NodeView) -> str:
        """Return a reason to ignore an alive message, or "". Also called for the local node."""
        ...

    def refuse_merge(self, nodes: Sequence[NodeView], states: Sequence[int]) -> str:
        """Return a reason to reject a join with these nodes, or "" to accept it.

        The whole exchange is rejected before anything is merged. Rejecting single members later
        would not help, because the two pools would already have mixed.

        `states` are the wire states (0 alive, 1 suspect, 2 dead, 3 left), one for each node.
        """
        ...


class NoDelegate:
    """The default delegate, which sends nothing and accepts every node."""

    pending: Sized = ()
    duplicates: Container[bytes] = ()

    def broadcasts(self, overhead: int, limit: int, now: float) -> list[bytes]:
        return []

    def local_state(self, is_join: bool) -> bytes:
        return b""

    def ack_payload(self) -> bytes:
        return b""

    def refuse_alive(self, node: NodeView) -> str:
        return ""

    def refuse_merge(self, nodes: Sequence[NodeView], states: Sequence[int]) -> str:
        return ""
