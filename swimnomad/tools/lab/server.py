"""The lab's HTTP server: the page, what happens as it happens, and what is to be done."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import cache
from pathlib import Path
from typing import Any, Final, TypeVar

import msgspec
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from swimnomad.base import web as drawing
from swimnomad.base.texts import printable
from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.live.http.bodies import read_body
from swimnomad.tools.lab.guard import Forbidden, Guard
from swimnomad.tools.lab.lessons import find_lesson, lessons
from swimnomad.tools.lab.session import LabSession
from swimnomad.tools.lab.settings import describe_steps
from swimnomad.tools.lab.sim_session import ChangedSettings, SimSession
from swimnomad.tools.lab.tabs import TabEvents
from swimnomad.tools.report.record import Ending, encode_line, encode_lines

BODY_BYTES_MAX = 64 * 1024
FOLDERS: Final = (Path(__file__).parent / "page", drawing.FOLDER)
"""Where the files of the page are; the same name stands in one of them only."""
TYPES: Final = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
    ".png": "image/png",
}
HEADERS: Final = {
    "cache-control": "no-store",
    # Names and payloads on the page come from the network: nothing in them may run or load.
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
        "img-src 'self' data: blob:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "referrer-policy": "no-referrer",
    "x-content-type-options": "nosniff",
}

Handler = Callable[[Request], Awaitable[Response]]
Body = TypeVar("Body", bound=msgspec.Struct)


class StepWanted(msgspec.Struct):
    """`{step: {kill: {target: [node-3]}}}`."""

    step: Any


class PaceWanted(msgspec.Struct):
    """`{pace: 0.1}`."""

    pace: float


class PauseWanted(msgspec.Struct):
    """`{paused: true}`."""

    paused: bool


class TimeWanted(msgspec.Struct):
    """`{seconds: 1}`; without, up to the next thing that happens."""

    seconds: float | None = None


class MomentWanted(msgspec.Struct):
    """`{to: 12.5}`; with `redo`, what was undone is done again at its times."""

    to: float
    redo: bool = False


class PacketsWanted(msgspec.Struct):
    """`{packets: true}`."""

    packets: bool


class LessonWanted(msgspec.Struct):
    """`{name: crash}`; null for free play."""

    name: str | None


def create_lab(session: LabSession, guard: Guard) -> Starlette:
    """The application that shows a session."""
    api = _Api(session)

    def get(path: str, handler: Handler) -> Route:
        return Route(path, _guarded(handler, guard, writes=False))

    def post(path: str, handler: Handler) -> Route:
        return Route(path, _guarded(handler, guard, writes=True), methods=["POST"])

    return Starlette(
        routes=[
            Route("/", _public(_page, guard)),
            Route("/page/{name}", _public(_page, guard)),
            get("/api/events", api.events),
            get("/api/steps", api.steps),
            get("/api/lessons", api.lessons),
            get("/api/node/{name}", api.node),
            get("/api/scenario", api.scenario),
            post("/api/do", api.do),
            post("/api/watch", api.watch),
            post("/api/pace", api.pace),
            post("/api/pause", api.pause),
            post("/api/step", api.step),
            post("/api/back", api.back),
            post("/api/again", api.again),
            post("/api/settings", api.settings),
            post("/api/reset", api.reset),
            post("/api/lesson", api.lesson),
            post("/api/lesson/continue", api.continue_lesson),
            post("/api/lesson/previous", api.previous_lesson_step),
        ]
    )


def _public(handler: Handler, guard: Guard) -> Handler:
    """A handler for everybody who knows the server's name."""

    async def answer(request: Request) -> Response:
        try:
            guard.check_host(request.headers)
        except Forbidden as error:
            return _json({"error": str(error)}, 403)
        return await handler(request)

    return answer


def _guarded(handler: Handler, guard: Guard, *, writes: bool) -> Handler:
    """A handler for callers with the token; what cannot be done is answered with a sentence."""

    async def answer(request: Request) -> Response:
        try:
            guard.check(request.headers, writes=writes)
            return await handler(request)
        except Forbidden as error:
            return _json({"error": str(error)}, 403)
        except SwimnomadError as error:
            return _json({"error": printable(str(error))}, 400)

    return answer


async def _page(request: Request) -> Response:
    """A file of the page."""
    path = page_files().get(request.path_params.get("name", "index.html"))
    if path is None:
        return _json({"error": "file not found"}, 404)
    return Response(path.read_bytes(), 200, HEADERS, TYPES[path.suffix])


@cache
def page_files() -> dict[str, Path]:
    """Name to file."""
    found = [path for folder in FOLDERS if folder.is_dir() for path in folder.iterdir()]
    return {path.name: path for path in found if path.suffix in TYPES}


class _Api:
    """The handlers of one session."""

    def __init__(self, session: LabSession) -> None:
        self._session = session

    @property
    def _sim(self) -> SimSession:
        """The session, if its world can be stopped and repeated."""
        if not isinstance(self._session, SimSession):
            raise UsageError("real agents run in real time: it cannot be paused or rewound")
        return self._session

    async def events(self, request: Request) -> Response:
        """What happens, as long as the tab is open."""
        return StreamingResponse(TabEvents(self._session), 200, HEADERS, "text/event-stream")

    async def steps(self, request: Request) -> Response:
        """What can be done."""
        return _json({"steps": describe_steps(self._session.stage.backend.name)})

    async def lessons(self, request: Request) -> Response:
        """The guided lessons."""
        available = lessons() if self._session.can_go_back else ()
        return _json({"lessons": [lesson.to_json() for lesson in available]})

    async def node(self, request: Request) -> Response:
        """One node at this moment."""
        return _json(await self._session.node(request.path_params["name"]))

    async def scenario(self, request: Request) -> Response:
        """The story so far, as a file."""
        text = await self._session.scenario_text(request.query_params.get("name", ""))
        return Response(text, 200, HEADERS, "text/plain; charset=utf-8")

    async def do(self, request: Request) -> Response:
        """Do something now."""
        wanted = await _read(request, StepWanted)
        return _json({"text": await self._session.do(wanted.step)})

    async def watch(self, request: Request) -> Response:
        """Show packets at any pace."""
        self._session.wants_packets = (await _read(request, PacketsWanted)).packets
        return _json({})

    async def pace(self, request: Request) -> Response:
        """Let time pass faster or slower."""
        self._sim.set_pace((await _read(request, PaceWanted)).pace)
        return _json({})

    async def pause(self, request: Request) -> Response:
        """Stop time, or let it go on."""
        self._sim.is_paused = (await _read(request, PauseWanted)).paused
        return _json({})

    async def step(self, request: Request) -> Response:
        """Go a little further."""
        await self._sim.step((await _read(request, TimeWanted)).seconds)
        return _json({})

    async def back(self, request: Request) -> Response:
        """Go to another moment."""
        wanted = await _read(request, MomentWanted)
        await self._sim.go_to(wanted.to, redo=wanted.redo)
        return _json({})

    async def again(self, request: Request) -> Response:
        """The same with other settings, to be shown beside this."""
        stage, summary = await self._sim.compare(await _read(request, ChangedSettings))
        end = encode_line(Ending(round(stage.now, 3)))
        lines = encode_lines(stage.lines).replace(b"\n", b",")
        record = b"[" + encode_line(stage.head) + b"," + lines + end + b"]"
        return _json({"lines": msgspec.Raw(record), "summary": summary})

    async def settings(self, request: Request) -> Response:
        """The same with other settings, in the place of this."""
        await self._sim.change(await _read(request, ChangedSettings))
        return _json({})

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


async def _read(request: Request, kind: type[Body]) -> Body:
    """The JSON that was sent.

    Raises:
        RequestFailed: If it is too long.
        UsageError: If it is not what is wanted.
    """
    body = await read_body(request.scope, request.receive, BODY_BYTES_MAX)
    try:
        return msgspec.json.decode(body or b"{}", type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise UsageError(f"invalid request body: {error}") from None


def _json(value: object, status: int = 200) -> Response:
    return Response(msgspec.json.encode(value), status, HEADERS, "application/json")
