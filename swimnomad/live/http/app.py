"""The HTTP API of one agent as an ASGI application.

Every request follows the same path: check its origin, clean the URL path, check the method and any
blocking-query parameters, call the handler, encode its result, compress it if the client accepts
that, and send it with the common headers.
"""

import html
import logging
from contextlib import nullcontext
from functools import lru_cache, partial
from urllib.parse import quote

import msgspec
import trio
from starlette.applications import Starlette
from starlette.convertors import PathConvertor, register_url_convertor
from starlette.datastructures import Headers
from starlette.requests import ClientDisconnect
from starlette.routing import Route
lazy from starlette.types import ASGIApp, Message, Receive, Scope, Send

from swimnomad.base.durations import Duration
from swimnomad.base.names import is_loopback
from swimnomad.errors import SwimnomadError
from swimnomad.live.http.api_faults import serve_with_faults
from swimnomad.live.http.bodies import read_body
from swimnomad.live.http.calls import (
    JSON,
    AnswerStream,
    Call,
    HttpAnswer,
    QueryParameters,
    failure_answer,
    token_of,
)
from swimnomad.live.http.dialect import encode_json
from swimnomad.live.http.endpoint import GET, HttpEndpoint
from swimnomad.live.http.foreign_pages import check_origin_of, cors_headers, preflight
from swimnomad.live.http.page import page_answer
from swimnomad.live.http.routes import ENDPOINTS, FOR_DEBUGGING, REFUSED, SUBTREES
from swimnomad.live.http.sending import (
    CHUNK_BYTES,
    GONE,
    UPGRADE,
    close_websocket,
    send_answer,
    send_long_answer,
    send_stream,
    unless_gone,
)
from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.interfaces.failures import RequestFailed
lazy from swimnomad.nomad.agent import Agent

logger = logging.getLogger("swimnomad.http")
AGENT = "swimnomad.agent"
"""The ASGI scope key of the agent that a request is for."""
_JOB = "/v1/job/{name}"

_PHRASES = {301: "Moved Permanently", 307: "Temporary Redirect"}


class _JobId(PathConvertor):
    """A path convertor for job IDs, which may contain any character, including slashes."""

    regex = r"[^/][\s\S]*"


register_url_convertor("job_id", _JobId())


def create_app(agent: Agent | None) -> Starlette:
    """Create the ASGI application for an agent's HTTP API.

    Without an agent, it serves the one in each request's scope, which must have `enable_debug`.
    """
    has_debug = agent is None or agent.config.enable_debug
    routes = [Route("/", _Root()), Route("/ui/{name:path}", _Page())]
    endpoints = [*ENDPOINTS, *REFUSED, *(FOR_DEBUGGING if has_debug else ())]
    by_path: dict[str, list[HttpEndpoint]] = {}
    for endpoint in endpoints:
        by_path.setdefault(endpoint.path, []).append(endpoint)
    for path in sorted(by_path, key=lambda path: path == _JOB):  # last: it matches subpaths too
        pattern = path.replace(_JOB, "/v1/job/{name:job_id}")
        routes.append(Route(pattern, _ByMethod(agent, by_path[path])))
    app = Starlette(routes=routes)
    app.router.redirect_slashes = False
    app.router.default = _elsewhere
    # Bypass Starlette's two exception middlewares, which cost a tenth of a short request.
    # `EndpointApp` converts exceptions to Nomad's responses; the connection logs any that escape
    # and responds with status 500.
    app.middleware_stack = _with_go_header_case(
        _without_foreign_pages(_with_faults(app.router, agent), agent)
    )
    return app


def _with_faults(app: ASGIApp, agent: Agent | None) -> ASGIApp:
    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        await serve_with_faults(app, agent or scope[AGENT], scope, receive, send)

    return serve


def _without_foreign_pages(app: ASGIApp, agent: Agent | None) -> ASGIApp:
    """Refuse other sites' pages before routing, so that no route can lack the check."""

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http":
            allowed = (agent or scope[AGENT]).config.http.allowed_origins
            headers = {
                name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]
            }
            try:
                check_origin_of(scope["path"], headers, allowed)
            except RequestFailed as error:
                answer = failure_answer(error)
                _log_failure(scope, answer.status, str(error))
                await send_answer(scope, send, answer, {})
                return
        await app(scope, receive, send)

    return serve


def _with_go_header_case(app: ASGIApp) -> ASGIApp:
    """Capitalise header names as Go does, because scripts grep for `X-Nomad-Index`."""

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        async def send_renamed(message: Message) -> None:
            if message["type"] == "http.response.start":
                named = [(_go_header_case(name), value) for name, value in message["headers"]]
                message = {**message, "headers": named}
            await send(message)

        await app(scope, receive, send_renamed)

    return serve


@lru_cache(maxsize=256)
def _go_header_case(name: bytes) -> bytes:
    return b"-".join(part.capitalize() for part in name.split(b"-"))


class _ByMethod:
    """Dispatches a path's requests to the first endpoint that accepts the method."""

    def __init__(self, agent: Agent | None, endpoints: list[HttpEndpoint]) -> None:
        self._apps = [(one.methods, EndpointApp(agent, one)) for one in endpoints]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        fitting = (app for methods, app in self._apps if scope["method"] in methods)
        await next(fitting, self._apps[0][1])(scope, receive, send)


async def _elsewhere(scope: Scope, receive: Receive, send: Send) -> None:
    """Handle an unmatched path: redirect to its cleaned form, or respond with 404."""
    path = clean_path(scope["path"])
    path += "/" * (path in SUBTREES)
    answer = HttpAnswer(404)
    if path != scope["path"]:
        answer = redirect(301, location_of(path, scope["query_string"]), scope["method"])
    await send_answer(scope, send, answer, {})


class _Root:
    """The handler for `/`, which redirects to the web UI."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await send_answer(scope, send, redirect(307, "/ui/", scope["method"]), {})


class _Page:
    """The handler for the web UI under `/ui/`."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await send_answer(scope, send, page_answer(scope["path_params"]["name"]), {})


class EndpointApp:
    """One endpoint as an ASGI application."""

    def __init__(self, agent: Agent | None, endpoint: HttpEndpoint) -> None:
        self._agent = agent
        self._endpoint = endpoint
        # The pprof endpoints are not part of the API and do not get its custom headers.
        self._has_custom_headers = endpoint not in FOR_DEBUGGING
        # A simulated node gets each body in one piece, and so needs no lock.
        self._uploading = nullcontext() if agent is None else trio.Lock()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle one request."""
        agent: Agent = self._agent or scope[AGENT]
        started = current_loop().now()
        headers = agent.config.http_api_response_headers if self._has_custom_headers else {}
        if self._endpoint.is_for_pages:
            if answer := preflight(scope["method"], Headers(scope=scope)):
                await send_answer(scope, send, answer, {})
                return
            headers = {**cors_headers(scope["method"], Headers(scope=scope)), **headers}
        query = QueryParameters(scope["query_string"])
        try:
            outcome = await self._outcome(agent, scope, receive, query)
        except ClientDisconnect:
            return
        except SwimnomadError as error:
            outcome = failure_answer(error)
            _log_failure(scope, outcome.status, str(error))
        except Exception as error:
            # A bug in our code, but one request must not bring down the agent.
            logger.exception("request raised: method=%s path=%s", scope["method"], scope["path"])
            outcome = failure_answer(error)
        if isinstance(outcome, AnswerStream):
            failure = await send_stream(scope, receive, send, outcome, headers)
            if failure is not None and failure.code is not None:
                _log_failure(scope, failure.code, str(failure))
        elif self._endpoint.is_websocket and UPGRADE in scope:
            await close_websocket(receive, send, outcome)
        elif len(outcome.body) >= CHUNK_BYTES:
            await send_long_answer(scope, receive, send, outcome, headers)
        else:
            await send_answer(scope, send, outcome, headers)
        if logger.isEnabledFor(logging.DEBUG):
            took = Duration(current_loop().now() - started)
            _log(logging.DEBUG, "request complete", scope, duration=took)

    async def _outcome(
        self, agent: Agent, scope: Scope, receive: Receive, query: QueryParameters
    ) -> HttpAnswer | AnswerStream:
        method = scope["method"]
        if method not in self._endpoint.methods:
            raise RequestFailed("Invalid method", status=405)
        if self._endpoint.checks_blocking:
            query.check_blocking()
        name = scope["path_params"].get("name", "")
        token = token_of(Headers(scope=scope))
        call = Call(method, query, name=name, token=token, is_remote=_is_remote(scope))
        if method not in (*GET, "HEAD"):
            # Most endpoints ignore the body, as in Nomad. Read it anyway: a connection with unread
            # request data cannot be reused.
            body = await self._read_body(agent, scope, receive, call)
            call = msgspec.structs.replace(call, body=body)
        if self._endpoint.for_servers:
            agent.require_server()
        if self._endpoint.right is not None:
            await agent.access.require(call.token, self._endpoint.right)
        waits = self._endpoint.checks_blocking and query.first("index").strip("0")
        if waits or self._endpoint.takes_time:
            value = await unless_gone(receive, partial(self._endpoint.handler, agent, call))
        else:
            value = await self._endpoint.handler(agent, call)
        if value is GONE:
            return HttpAnswer()
        if isinstance(value, HttpAnswer | AnswerStream):
            return value
        return HttpAnswer(200, encode_json(value, pretty=query.pretty), JSON)

    async def _read_body(self, agent: Agent, scope: Scope, receive: Receive, call: Call) -> bytes:
        upload = self._endpoint.upload
        if upload is None:
            return await read_body(scope, receive)
        await upload.admit(agent, call)
        async with self._uploading:  # one at a time, to bound memory use
            return await read_body(scope, receive, upload.bytes_max)


def _is_remote(scope: Scope) -> bool:
    """Return whether a request comes from another host. That of a simulated node has no client."""
    if (client := scope.get("client")) is None:
        return False
    # A local connection to an address beyond loopback has that address as its source.
    return client[0] != scope["server"][0] and not is_loopback(client[0])


def _log_failure(scope: Scope, status: int, text: str) -> None:
    level = logging.ERROR if status >= 500 else logging.DEBUG
    _log(level, "request failed", scope, error=text, code=status)


def _log(level: int, message: str, scope: Scope, **pairs: object) -> None:
    """Log a message about a request, with `pairs` as additional key-value fields."""
    about = {
        "method": scope["method"],
        "path": location_of(scope["path"], scope["query_string"]),
        **pairs,
    }
    logger.log(level, message, extra={"pairs": about})


def clean_path(path: str) -> str:
    """Remove repeated slashes and dot segments from a path, keeping a trailing slash.

    Source: Go, net/http/server.go, cleanPath, Redirect.
    """
    kept: list[str] = []
    for segment in path.split("/"):
        if segment == "..":
            del kept[-1:]
        elif segment not in ("", "."):
            kept.append(segment)
    cleaned = "/" + "/".join(kept)
    return f"{cleaned}/" if path.endswith("/") and kept else cleaned


def redirect(status: int, location: str, method: str) -> HttpAnswer:
    """Return a redirect response, with an HTML link for GET and HEAD requests.

    Args:
        status: 301 or 307.
        location: The target URL, already quoted.
        method: The request method.
    """
    headers = {"location": location}
    if method not in ("GET", "HEAD"):
        return HttpAnswer(status, headers=headers)
    link = f'<a href="{html.escape(location)}">{_PHRASES[status]}</a>.\n\n'
    return HttpAnswer(status, link.encode(), "text/html; charset=utf-8", headers)


def location_of(path: str, query_string: bytes) -> str:
    """Format a path and query string for the `Location` header."""
    text = quote(path, safe="/:@!$&'()*+,;=~")
    return f"{text}?{query_string.decode('latin-1')}" if query_string else text
