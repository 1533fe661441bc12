"""The lab's HTTP server: static files, the event stream and the control API."""

from collections.abc import Awaitable, Callable
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

import msgspec
from starlette.applications import Starlette
from starlette.datastructures import Headers
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from swimnomad.base import web as drawing
from swimnomad.base.texts import printable
from swimnomad.base.unicode import encodable
from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.live.http.bodies import read_body
from swimnomad.tools.lab.guard import Forbidden, Guard
from swimnomad.tools.lab.lessons import find_lesson, lessons
from swimnomad.tools.lab.session import LabSession
from swimnomad.tools.lab.settings import ChangedSettings, describe_steps
from swimnomad.tools.lab.sim_session import SimSession
from swimnomad.tools.lab.tabs import TabEvents
from swimnomad.tools.report.record import Ending, encode_line, encode_lines

BODY_BYTES_MAX = 64 * 1024
DIRECTORIES: Final = (Path(__file__).parent / "page", drawing.FOLDER)
"""The directories of static files. File names must be unique across them."""
TYPES: Final = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
    ".png": "image/png",
}
HEADERS: Final = {
    "cache-control": "no-store",
    # Names and payloads come from the network, so never let them run scripts or load resources.
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
        "img-src 'self' data: blob:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "referrer-policy": "no-referrer",
    "x-content-type-options": "nosniff",
}

Handler = Callable[[Request], Awaitable[Response]]


class StepRequest(msgspec.Struct):
    """The request body for running a step: `{step: {kill: {target: [node-3]}}}`."""

    step: Any


class SpeedRequest(msgspec.Struct):
    """The request body for setting the simulation speed: `{pace: 0.1}`."""

    pace: float


class PauseRequest(msgspec.Struct):
    """The request body for pausing or resuming: `{paused: true}`."""

    paused: bool


class AdvanceRequest(msgspec.Struct):
    """The request body for stepping forward: `{seconds: 1}`, or empty for the next event."""

    seconds: float | None = None


class SeekRequest(msgspec.Struct):
    """The request body for seeking: `{to: 12.5}`. With `redo`, undone actions are replayed."""

    to: float
    redo: bool = False


class PacketsRequest(msgspec.Struct):
    """The request body for showing or hiding packets: `{packets: true}`."""

    packets: bool


class LessonWanted(msgspec.Struct):
    """The request body for starting a lesson: `{name: crash}`, or null for free play."""

    name: str | None


def create_lab(session: LabSession, guard: Guard) -> Starlette:
    """Create the HTTP application for a session."""
    api = _Api(session)

    def get(path: str, handler: Handler) -> Route:
        return Route(path, _guarded(handler, partial(guard.check, writes=False)))

    def post(path: str, handler: Handler) -> Route:
        return Route(path, _guarded(handler, partial(guard.check, writes=True)), methods=["POST"])

    return Starlette(
        routes=[
            Route("/", _guarded(_page, guard.check_host)),
            Route("/page/{name}", _guarded(_page, guard.check_host)),
            get("/api/events", api.events),
            get("/api/steps", api.steps),
            get("/api/lessons", api.lessons),
            get("/api/node/{name}", api.node),
            get("/api/scenario", api.scenario),
            post("/api/do", api.do),
            post("/api/watch", api.watch),
            post("/api/pace", api.speed),
            post("/api/pause", api.pause),
            post("/api/step", api.step),
            post("/api/back", api.back),
            post("/api/again", api.compare),
            post("/api/settings", api.settings),
            post("/api/settings/preview", api.preview_settings),
            post("/api/reset", api.reset),
            post("/api/lesson", api.lesson),
            post("/api/lesson/continue", api.continue_lesson),
            post("/api/lesson/previous", api.previous_lesson_step),
        ]
    )


def _guarded(handler: Handler, check: Callable[[Headers], None]) -> Handler:
    """Wrap a handler so that it checks the headers first, and turns errors into plain messages."""

    async def answer(request: Request) -> Response:
        try:
            check(request.headers)
            return await handler(request)
        except Forbidden as error:
            return _json({"error": str(error)}, 403)
        except SwimnomadError as error:
            return _json({"error": printable(str(error))}, 400)

    return answer


async def _page(request: Request) -> Response:
    """Serve a static file."""
    path = page_files().get(request.path_params.get("name", "index.html"))
    if path is None:
        return _json({"error": "file not found"}, 404)
    return Response(path.read_bytes(), 200, HEADERS, TYPES[path.suffix])


@cache
def page_files() -> dict[str, Path]:
    """Return the paths of the static files, by file name."""
    found = [
        path for directory in DIRECTORIES if directory.is_dir() for path in directory.iterdir()
    ]
    return {path.name: path for path in found if path.suffix in TYPES}


class _Api:
    """The API handlers for one session."""

    def __init__(self, session: LabSession) -> None:
        self._session = session

    @property
    def _sim(self) -> SimSession:
        """Return the session, which must be simulated to support pause and replay."""
        if not isinstance(self._session, SimSession):
            raise UsageError("time controls are not available with real agents")
        return self._session

    async def events(self, request: Request) -> Response:
        """Stream server-sent events until the tab is closed."""
        return StreamingResponse(TabEvents(self._session), 200, HEADERS, "text/event-stream")

    async def steps(self, request: Request) -> Response:
        """List the available steps."""
        stage = self._session.stage
        refused = stage.scenario.attached.refusals if stage.scenario.attached else ()
        return _json({"steps": describe_steps(stage.backend.name, refused)})

    async def lessons(self, request: Request) -> Response:
        """List the guided lessons."""
        available = lessons() if self._session.can_go_back else ()
        return _json({"lessons": [lesson.to_json() for lesson in available]})

    async def node(self, request: Request) -> Response:
        """Return the current details of one node."""
        return _json(await self._session.node(request.path_params["name"]))

    async def scenario(self, request: Request) -> Response:
        """Return the session so far as a scenario file."""
        text = await self._session.scenario_text(request.query_params.get("name", ""))
        return Response(text, 200, HEADERS, "text/plain; charset=utf-8")

    async def do(self, request: Request) -> Response:
        """Run a step now."""
        wanted = await _read(request, StepRequest)
        return _json({"text": await self._session.do(wanted.step)})

    async def watch(self, request: Request) -> Response:
        """Set whether packets are shown regardless of the simulation speed."""
        self._session.wants_packets = (await _read(request, PacketsRequest)).packets
        return _json({})

    async def speed(self, request: Request) -> Response:
        """Set the simulation speed."""
        self._sim.set_speed((await _read(request, SpeedRequest)).pace)
        return _json({})

    async def pause(self, request: Request) -> Response:
        """Pause or resume the simulation."""
        self._sim.is_paused = (await _read(request, PauseRequest)).paused
        return _json({})

    async def step(self, request: Request) -> Response:
        """Advance by a given time, or to the next event."""
        await self._sim.step((await _read(request, AdvanceRequest)).seconds)
        return _json({})

    async def back(self, request: Request) -> Response:
        """Seek to another point in simulated time."""
        wanted = await _read(request, SeekRequest)
        await self._sim.go_to(wanted.to, redo=wanted.redo)
        return _json({})

    async def compare(self, request: Request) -> Response:
        """Replay the session with other settings, for a side-by-side comparison."""
        stage, summary = await self._sim.compare(await _read(request, ChangedSettings))
        end = encode_line(Ending(round(stage.now, 3)))
        lines = encode_lines(stage.lines).replace(b"\n", b",")
        record = b"[" + encode_line(stage.head) + b"," + lines + end + b"]"
        return _json({"lines": msgspec.Raw(record), "summary": summary})

    async def settings(self, request: Request) -> Response:
        """Replay the session with other settings and switch to the result."""
        await self._sim.change(await _read(request, ChangedSettings))
        return _json({})

    async def preview_settings(self, request: Request) -> Response:
        """Return the value of every setting after a change, without replaying the session."""
        return _json(self._sim.preview(await _read(request, ChangedSettings)))

    async def lesson(self, request: Request) -> Response:
        """Start a lesson, paused at its first step, or return to free play."""
        name = (await _read(request, LessonWanted)).name
        await self._sim.start(None if name is None else find_lesson(name))
        return _json({})

    async def continue_lesson(self, request: Request) -> Response:
        """Run to the next step of the lesson."""
        await self._sim.continue_lesson()
        return _json({})

    async def previous_lesson_step(self, request: Request) -> Response:
        """Return to the previous step of the lesson."""
        await self._sim.previous_lesson_step()
        return _json({})

    async def reset(self, request: Request) -> Response:
        """Restart the lesson or scenario from time 0."""
        await self._sim.reset()
        return _json({})


async def _read[Body: msgspec.Struct](request: Request, kind: type[Body]) -> Body:
    """Decode the JSON body of a request.

    Raises:
        RequestFailed: If the body is too large.
        UsageError: If the body does not match `kind`.
    """
    body = await read_body(request.scope, request.receive, BODY_BYTES_MAX)
    try:
        return msgspec.json.decode(body or b"{}", type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise UsageError(f"invalid request body: {error}") from None


def _json(value: object, status: int = 200) -> Response:
    return Response(msgspec.json.encode(encodable(value)), status, HEADERS, "application/json")
