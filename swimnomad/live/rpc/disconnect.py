"""Cancellation of a request's handler when the peer disconnects."""

from collections.abc import Iterator
from contextlib import contextmanager

import trio


class Disconnect:
    """A cancel scope tied to a peer's connection, for one handler at a time."""

    __slots__ = ("_grace", "_scope")

    def __init__(self) -> None:
        self._scope: trio.CancelScope | None = None
        self._grace = 0.0

    @contextmanager
    def watch(self, grace: float, *, is_gone: bool, has_ended: bool) -> Iterator[trio.CancelScope]:
        """Cancel the block when the peer is gone, or `grace` seconds after it half-closes."""
        assert self._scope is None, "only one handler may be active at a time"
        with trio.CancelScope() as scope:
            self._scope, self._grace = scope, grace
            self.update(is_gone=is_gone, has_ended=has_ended)
            try:
                yield scope
            finally:
                self._scope = None

    def update(self, *, is_gone: bool, has_ended: bool) -> None:
        """Update the cancel scope; call this whenever the connection's state changes."""
        if self._scope is None:
            return
        if is_gone:
            self._scope.cancel()
        elif has_ended:
            self._scope.deadline = trio.current_time() + self._grace
