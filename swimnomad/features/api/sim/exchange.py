"""One HTTP request to a simulated agent, and its response as ASGI messages."""

from collections import deque
from collections.abc import Callable
from functools import cache

from starlette.types import ASGIApp, Message, Scope

from swimnomad.base.durations import Duration
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.live.http.app import AGENT, create_app, location_of
from swimnomad.live.http.sending import ResetConnection
from swimnomad.live.logs.log import Level


@cache
def _application() -> ASGIApp:
    return create_app(None)


class Exchange:
    """A request that an agent handles as soon as its process can run.

    Args:
        agent: The agent.
        scope: The request's ASGI scope.
        body: Its whole body.
        unread_max: The number of unread messages at which the agent waits for the client.
        pending: The exchanges in progress, which this one is in until it ends or is closed.

    Attributes:
        unread: The messages that the agent has sent, until the client takes them.
        on_change: Called when a message or a reset arrives.
        is_complete: Whether the agent has sent the whole response.
        is_reset: Whether the agent has reset the connection instead.
    """

    def __init__(
        self, agent: SimAgent, scope: Scope, body: bytes, unread_max: float, pending: set[Exchange]
    ) -> None:
        self.unread: deque[Message] = deque()
        self.on_change: Callable[[], None] = lambda: None
        self.is_complete = self.is_reset = False
        self._agent, self._unread_max = agent, unread_max
        self._body: bytes | None = body
        self._has_started = self._is_closed = False
        self._client_acted = agent.tasks.signal()
        self._pending = pending
        pending.add(self)
        self._task = agent.tasks.start(self._handle(scope))

    @property
    def is_pending(self) -> bool:
        """Whether the handler has yet to end."""
        return self._task in self._agent.tasks

    def take(self) -> Message:
        """Remove and return the oldest unread message."""
        if len(self.unread) >= self._unread_max:
            self._client_acted.notify()
        return self.unread.popleft()

    def close(self) -> None:
        """Disconnect. As on a real agent, a write that has started continues."""
        self._is_closed = True
        self.unread.clear()
        self._client_acted.notify()
        if not self._has_started:  # Otherwise a paused node would collect requests without end.
            self._agent.tasks.cancel(self._task)
            self._pending.discard(self)

    async def _handle(self, scope: Scope) -> None:
        agent, self._has_started = self._agent, True
        start = agent.tasks.now()
        if scope["path"] == "/v1/metrics":
            agent.update_metrics(needs_interval=b"format=prometheus" not in scope["query_string"])
        try:
            await _application()({**scope, AGENT: agent.facade}, self._receive, self._send)
        except ResetConnection:
            self.is_reset = True
            self.on_change()
            return
        finally:
            self._pending.discard(self)
        # The application logs this only if Python's global logger has the level DEBUG.
        agent.log.write(
            *(Level.DEBUG, "http", "request complete"),
            method=scope["method"],
            path=location_of(scope["path"], scope["query_string"]),
            duration=Duration(agent.tasks.now() - start),
        )

    async def _receive(self) -> Message:
        if self._body is not None:
            body, self._body = self._body, None
            return {"type": "http.request", "body": body}
        while not self._is_closed:
            await self._client_acted.wait()
        return {"type": "http.disconnect"}

    async def _send(self, message: Message) -> None:
        if self._is_closed:
            return
        self.unread.append(message)
        self.is_complete = is_last(message)
        self.on_change()
        while len(self.unread) >= self._unread_max:
            await self._client_acted.wait()


def is_last(message: Message) -> bool:
    """Return whether a message ends its response."""
    return message["type"] == "http.response.body" and not message.get("more_body")
