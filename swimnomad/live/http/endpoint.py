"""What the table of routes says of one path."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, NamedTuple

from swimnomad.live.http.bodies import Upload
from swimnomad.live.http.calls import Call
from swimnomad.nomad.api.operations import Operation, Right

if TYPE_CHECKING:
    from swimnomad.nomad.agent import Agent

Handler = Callable[["Agent", Call], Awaitable[object]]
"""Returns an `HttpAnswer`, an `AnswerStream`, or a value to be sent as JSON."""

GET = ("GET",)
WRITE = ("PUT", "POST")
ANY = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
"""The handler itself has its say about methods."""


class HttpEndpoint(NamedTuple):
    """One path: the methods it takes, and whether it looks at `wait` and `index`.

    Pages of any origin may read what `is_for_pages`: Nomad's own asks clients directly. What
    `takes_time` stops when the caller goes away. Bodies are short unless there is an `upload`. The
    caller's token must allow the `right`, and agents without the server role refuse what is
    `for_servers`; where it depends on the request, the handler checks that. `operation` is there
    if it is served by its declaration. Endpoints with different methods may share a path. A
    client that asks for an upgrade gets the failure of what `is_websocket` in a closing frame.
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
