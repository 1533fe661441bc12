"""Helpers for CLI tests: an in-process command runner and fake agents with canned responses."""

import json
import os
import ssl
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest

from swimnomad.cli import main

HERE = Path(__file__).parent
RECORDED: Mapping[str, dict[str, Any]] = json.loads((HERE / "nomad_answers.json").read_text())[
    "answers"
]


@dataclass(frozen=True)
class Outcome:
    """The exit status, standard output and standard error of a command."""

    status: int
    out: str
    err: str

    def json(self) -> Any:
        """Parse standard output as a single JSON value."""
        return json.loads(self.out)

    def assert_usage_error(self, *words: str) -> None:
        """Assert exit status 2, no standard output, and a one-line error containing `words`."""
        assert self.status == 2, self
        assert self.out == ""
        self.assert_one_line(*words)

    def assert_one_line(self, *words: str) -> None:
        """Assert that standard error is a single line containing all of `words`."""
        assert self.err.endswith("\n")
        assert self.err.count("\n") == 1, self.err
        for word in words:
            assert word in self.err, self.err

    def assert_refusal(self, *words: str) -> None:
        """Assert a one-line error that contains `words` and has no write-outcome note."""
        self.assert_one_line(*words)
        assert "outcome unknown" not in self.err
        assert (
            "certainly not done" not in self.err
        )  # Used only for requests that may have been applied.


class CommandLine:
    """Runs command lines in this process."""

    def __init__(self, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
        self._capsys = capsys
        for name in [name for name in os.environ if name.startswith("NOMAD_")]:
            monkeypatch.delenv(name)
        monkeypatch.setenv("NO_COLOR", "1")
        self.environment = monkeypatch

    def __call__(self, *words: str) -> Outcome:
        self._capsys.readouterr()
        status = main(words)
        out, err = self._capsys.readouterr()
        return Outcome(status, out, err)


@dataclass
class Reply:
    """A canned response of a fake agent."""

    status: int
    body: bytes = b""
    content_type: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)


def recorded(name: str) -> Reply:
    """Return a response recorded from a real Nomad agent."""
    answer = RECORDED[name]
    body = answer["body"]
    if body is None:
        data = b""
    elif answer["content_type"] == "application/json":
        data = json.dumps(body).encode()
    else:
        data = body.encode()
    return Reply(answer["status"], data, answer["content_type"])


def reply(value: object, status: int = 200) -> Reply:
    """Return a response with a JSON body."""
    return Reply(status, json.dumps(value).encode(), "application/json")


def members_reply(**statuses: str) -> Reply:
    """Return a member list with the given names and statuses, in the region `global`."""
    template = recorded_members()[0]
    listed = [
        {**template, "Name": f"{name}.global", "Status": status}
        for name, status in statuses.items()
    ]
    return reply({"Members": listed, "ServerName": "s1", "ServerRegion": "global"})


def recorded_members() -> list[dict[str, Any]]:
    """Return the members in the recorded response."""
    members: list[dict[str, Any]] = RECORDED["members"]["body"]["Members"]
    return members


@dataclass
class Request:
    """A request received by a fake agent."""

    method: str
    path: str
    query: list[tuple[str, str]]
    headers: dict[str, str]
    body: bytes = b""

    def json(self) -> Any:
        """Parse the body as JSON."""
        return json.loads(self.body)


@dataclass
class FakeAgent:
    """An HTTP server that returns each path's responses in order, then repeats the last one."""

    replies: dict[str, list[Reply]]
    address: str = ""
    requests: list[Request] = field(default_factory=list)

    def answer(self, method: str, target: str, headers: dict[str, str], body: bytes) -> Reply:
        """Record the request and return its response."""
        parts = urlsplit(target)
        query = parse_qsl(parts.query, keep_blank_values=True)
        self.requests.append(Request(method, parts.path, query, headers, body))
        replies = self.replies.get(f"{method} {parts.path}", [Reply(404)])
        return replies.pop(0) if len(replies) > 1 else replies[0]


@contextmanager
def fake_agent(
    replies: Mapping[str, Reply | Sequence[Reply]], context: ssl.SSLContext | None = None
) -> Iterator[FakeAgent]:
    """Serve `replies`, keyed like `GET /v1/agent/members`, on a unique loopback address.

    With a context, it serves HTTPS.
    """
    listed = {
        key: [value] if isinstance(value, Reply) else list(value) for key, value in replies.items()
    }
    agent = FakeAgent(listed)

    class Handler(BaseHTTPRequestHandler):
        def handle(self) -> None:
            # The server would print a client's hang-up to standard error, which tests compare.
            with suppress(ConnectionError, ssl.SSLError):
                super().handle()

        def respond(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
            given = agent.answer(self.command, self.path, dict(self.headers.items()), body)
            self.send_response(given.status)
            if given.content_type:
                self.send_header("Content-Type", given.content_type)
            for header in given.headers.items():
                self.send_header(*header)
            self.send_header("Content-Length", str(len(given.body)))
            self.end_headers()
            self.wfile.write(given.body)

        do_GET = do_PUT = do_DELETE = respond  # http.server dispatches to these names.

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002 (its own name)
            """Suppress logging, because tests compare standard error."""

    with ThreadingHTTPServer(("127.0.77.1", 0), Handler) as server:
        host, port = server.server_address[:2]
        agent.address = f"{'https' if context else 'http'}://{host!s}:{port}"
        if context:
            server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield agent
        finally:
            server.shutdown()
            thread.join()
