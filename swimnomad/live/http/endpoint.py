"""The type of an entry in the routing table."""

from collections.abc import Awaitable, Callable
from typing import NamedTuple

from swimnomad.live.http.bodies import Upload
from swimnomad.live.http.calls import Call
from swimnomad.nomad.api.operations import Operation, Right
lazy from swimnomad.nomad.agent import Agent

type Handler = Callable[[Agent, Call], Awaitable[object]]
"""A request handler, which returns an `HttpAnswer`, an `AnswerStream` or a JSON value."""

GET = ("GET",)
WRITE = ("PUT", "POST")
ANY = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
"""All methods, for handlers that check the method themselves."""


class HttpEndpoint(NamedTuple):
    """An HTTP route. Endpoints with different methods may share a path.

    Attributes:
        checks_blocking: Validate the `wait` and `index` parameters.
        is_for_pages: Add CORS headers, because Nomad's web UI queries clients directly.
        takes_time: Cancel the handler if the client disconnects.
        upload: Rules for a large request body; without them, bodies must be small.
        right: The required ACL permission. The handler checks it if it depends on the request.
        for_servers: Reject the request on an agent without the server role.
        operation: The declared operation, if the endpoint is served from a declaration.
        is_websocket: Report errors in a close frame if the client requested a WebSocket upgrade.
    """

    path: str
    methods: tuple[str, ...]
    handler: Handler
    checks_blocking: bool = False
    is_for_pages: bool = False
    takes_time: bool = False
    upload: Upload | None = None
    right: Right | None = None
    for_servers: bool = False
    operation: Operation | None = None
    is_websocket: bool = False
