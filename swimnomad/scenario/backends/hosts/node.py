"""The one interface to a node's program, whether swimnomad's agent, a product or a command."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import AsyncIterable, Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TypeVar
from urllib.parse import quote

import httpx
import trio  # noqa: TID251 - real programs run in real time

from swimnomad.base.children import module_command
from swimnomad.base.texts import printable
from swimnomad.errors import MalformedMessage, OperationError, UsageError, error_text
from swimnomad.live.cluster.http_probe import NoAnswer
from swimnomad.live.cluster.local import STOP_TIME
from swimnomad.live.hosts.capped_log import CappedLog
from swimnomad.live.hosts.network import address_of, inside, processes_on, signal_host
from swimnomad.live.logs.log_tail import last_lines
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import PushPull
from swimnomad.scenario.backends.agents.log_events import user_event_in
from swimnomad.scenario.backends.hosts import listings
from swimnomad.scenario.backends.hosts.listings import MemberEntry
from swimnomad.scenario.logs.lines import parse_line, without_colours
from swimnomad.scenario.logs.messages import LogMessage
from swimnomad.scenario.products.launch import (
    MemberSource,
    NodeRequest,
    NodeSetup,
    Placeholders,
    expand,
)
from swimnomad.scenario.runtime.backend import OPERATION_TIMEOUT, RaftInfo
from swimnomad.scenario.spec.programs import OWN_AGENT, Program

ANSWER_TIME = 5.0
"""Seconds that a node may take to return its member list or its leader."""
LEAVE_TIME = 30.0
PARSE_GRACE = 3.0
"""Seconds for which replies may be unparsable, as those of a starting program can be."""
REPLY_BYTES_MAX = 16_000_000
MEMBERS_MAX = 10_000
TAIL_LINES, TAIL_WIDTH = 10, 300
_POLL = 0.05
_DRAIN_TIME = 2.0
_ENVIRONMENT = {
    "CHECKPOINT_DISABLE": "1",  # HashiCorp's update checks
    "PYTHONUNBUFFERED": "1",  # Log lines are timed on arrival.
    # The user's values are for their own agents; `serf` commands must reach the host's.
    "SERF_RPC_ADDR": "",
    "SERF_RPC_AUTH": "",
}
Parsed = TypeVar("Parsed")


class ProgramFailed(OperationError):
    """A node's program misbehaved. The message ends with the last lines of its log."""


def check_executables(program: Program) -> None:
    """Raise `UsageError` if the working directory or an executable of a program is missing."""
    if program.directory and not Path(program.directory).is_dir():
        raise UsageError(printable(f"the directory {program.directory} does not exist"))
    _executable(program)
    for request in (program.members, program.leader):
        if request and request.command:
            _find(request.command[0], program)


def _executable(program: Program) -> list[str]:
    """Return the start of a program's command line.

    Raises:
        UsageError: If its executable does not exist.
    """
    launcher = program.launcher
    if launcher is None or program.binary:
        return [_find(program.binary or program.command[0], program)]
    if not launcher.binaries:
        return module_command("swimnomad")
    for name in launcher.binaries:
        if path := shutil.which(name):
            return [os.path.abspath(path)]
    raise UsageError(
        f"cannot find {' or '.join(launcher.binaries)} on PATH; "
        f"install {program.title}, or give its path with --binary"
    )


def _find(name: str, program: Program) -> str:
    """Return the path of an executable, looking where the program's process would.

    Raises:
        UsageError: If there is none.
    """
    if "/" not in name:
        if path := shutil.which(name, path=program.env.get("PATH")):
            return os.path.abspath(path)
        hint = f"; write ./{name}" if Path(program.directory, name).is_file() else ""
        raise UsageError(printable(f"cannot find {name} on PATH{hint}"))
    path = os.path.abspath(Path(program.directory, os.path.expanduser(name)))
    if not shutil.which(path):
        why = "not an executable file" if os.path.exists(path) else "no such file"
        raise UsageError(printable(f"cannot run {path}: {why}"))
    return path


class HostNode:
    """A node's program on its host. The program may change at each start.

    Args:
        name: The node's name in the scenario.
        number: The number of its host.
        program: The program for the first start.
        directory: The directory for its log, configuration and data.
        client: The HTTP client.

    Attributes:
        logged: The member list according to the log of the current process.
        on_log: Called with each recognized log message, or None for a match of a user's pattern.
        on_event: Called with the name of each user event in the log.
        failure: Set if the program exits although no step stopped it.
    """

    def __init__(
        self, name: str, number: int, program: Program, directory: Path, client: httpx.AsyncClient
    ) -> None:
        self.name = name
        self.number = number
        self.host = address_of(number)
        self.program = program
        self.directory = directory
        self.logged: dict[str, MemberEntry] = {}
        self.on_log: Callable[[LogMessage | None], None] = lambda _: None
        self.on_event: Callable[[str], None] = lambda _: None
        self.failure: ProgramFailed | None = None
        self._client = client
        self._log = CappedLog(directory / "log")
        self._process: trio.Process | None = None
        self._is_stopping = False
        self._ended = trio.Event()
        self._values: Placeholders = {}
        self._unparsable_since: dict[str, float] = {}

    @property
    def is_own(self) -> bool:
        """Whether the program is swimnomad's agent, which also has an event stream."""
        return self.program.definition is OWN_AGENT.definition

    @property
    def is_running(self) -> bool:
        """Whether the process exists, paused or not."""
        return self._process is not None and self._process.poll() is None

    @property
    def port(self) -> int:
        """The gossip port."""
        return (self.program.launcher or self.program).port

    @property
    def logs_members(self) -> bool:
        """Whether the log reports every change of the member list, so that no polling is needed."""
        source = self.program.members
        return bool(source.log or (self.logged and not source.url and not source.command))

    async def start(self, setup: NodeSetup, peers: Sequence[str], nursery: trio.Nursery) -> None:
        """Start the program, and follow its log in the nursery.

        Args:
            setup: The node's parameters.
            peers: The gossip addresses of all other nodes.
            nursery: The nursery of the run.

        Raises:
            OperationError: If the process cannot be created.
        """
        program, start = self.program, _executable(self.program)
        self._values = {
            **{"name": self.name, "number": str(self.number + 1), "data": str(setup.data)},
            **{"address": self.host, "port": str(self.port), "binary": start[0]},
            **{"seeds": ",".join(setup.seeds), "peers": ",".join(peers)},
            **{"seed": setup.seeds, "peer": peers},
        }
        setup.data.mkdir(parents=True, exist_ok=True)
        if program.launcher:
            launch = program.launcher.launch(setup)
            for path, text in launch.files.items():
                path.write_text(text, encoding="utf-8")
            start += launch.arguments
        start += expand(program.command[1:] or program.args, self._values)
        self.logged, self._unparsable_since = {}, {}
        self._is_stopping, self._ended = False, trio.Event()
        self._process = await self._spawn(start, subprocess.STDOUT)
        nursery.start_soon(self._follow, self._process, self._ended)

    async def _spawn(self, command: Sequence[str], stderr: int) -> trio.Process:
        given = self.program.env
        extra = {name: ",".join(expand([text], self._values)) for name, text in given.items()}
        enter, *arguments = inside(self.number)
        try:
            return await trio.lowlevel.open_process(
                # The program's own PATH may lack the command that enters the host.
                [shutil.which(enter) or enter, *arguments, *command],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=stderr,
                cwd=self.program.directory or None,
                env={**os.environ, **_ENVIRONMENT, **extra},
                start_new_session=True,
            )
        except OSError as error:
            text = f"{self.name}: cannot start {command[0]}: {error_text(error)}"
            raise OperationError(text, may_have_happened=False) from None

    async def _follow(self, process: trio.Process, ended: trio.Event) -> None:
        """Read the log until the process has exited, and record an exit that no step caused."""
        assert process.stdout is not None
        try:
            async with process.stdout, trio.open_nursery() as nursery:
                nursery.start_soon(self._read_log, process.stdout)
                status = await process.wait()
                signal_host(self.number, signal.SIGKILL)  # Its children keep the pipe open.
                nursery.cancel_scope.deadline = trio.current_time() + _DRAIN_TIME
            if not self._is_stopping:
                self.failure = self.error(_exit_text(status))
        finally:
            ended.set()

    async def _read_log(self, output: AsyncIterable[bytes | bytearray]) -> None:
        patterns = self.program.members.log
        async for line in self._log.follow(output):
            if self.is_own:
                continue
            line = without_colours(line)
            # Check this first: an event's name is free text, and may look like any other line.
            if event := user_event_in(line):
                self.on_event(event)
                continue
            message = _gossip_message(line)
            if patterns:
                member = listings.member_in_line(line, patterns)
            else:
                member = listings.member_in_message(message) if message else None
            if member and (member.name in self.logged or len(self.logged) < MEMBERS_MAX):
                self.logged[member.name] = member
            if member or message:
                self.on_log(message)

    async def wait_ready(self, timeout: float) -> None:
        """Wait until the program's member list can be read.

        Raises:
            ProgramFailed: If it exits first, its member list is invalid, or the timeout expires.
        """
        why = "no reply"
        with trio.move_on_after(timeout):
            while True:
                began = trio.current_time()
                try:
                    await self.members()
                    return
                except NoAnswer as error:
                    why = str(error)
                await trio.sleep(max(_POLL, 4 * (trio.current_time() - began)))
        raise self.error(f"was not ready after {timeout:g} s: {why}")

    async def check_running(self) -> None:
        """Raise `ProgramFailed` if the program has exited by itself."""
        if not self.is_running:
            await self._ended.wait()
        if self.failure:
            raise self.failure

    async def members(self) -> list[MemberEntry]:
        """Return the current member list.

        Raises:
            NoAnswer: If the program does not respond, or not yet.
            ProgramFailed: If it has exited, or keeps returning an invalid list.
        """
        await self.check_running()
        launcher = self.program.launcher
        source = launcher.members if launcher else self.program.members
        if source.url or source.command:
            return await self._parsed("member list", lambda: self._listed_by(source))
        if not self.logs_members:
            return await self._parsed("member list", self._listed_by_memberlist)
        if not self.logged and not self._has_socket():
            raise NoAnswer("it has not opened any port")
        return list(self.logged.values())

    async def leader(self) -> RaftInfo:
        """Return the node's leader and peers as the program names them. Raises as `members`."""
        source = (self.program.launcher or self.program).leader
        assert source is not None, "the loader must reject Raft for this program"

        async def read() -> RaftInfo:
            return listings.parse_leader(await self._fetch(source, "GET", {}), source)

        return await self._parsed("leader", read)

    async def _parsed(self, what: str, read: Callable[[], Awaitable[Parsed]]) -> Parsed:
        try:
            with trio.fail_after(ANSWER_TIME):
                found = await read()
        except trio.TooSlowError:
            raise NoAnswer(f"no {what} within {ANSWER_TIME:g} s") from None
        except MalformedMessage as error:
            since = self._unparsable_since.setdefault(what, trio.current_time())
            if trio.current_time() - since < PARSE_GRACE:
                raise NoAnswer(f"its {what} cannot be parsed: {error}") from None
            raise self.error(f"returned a {what} that cannot be parsed: {error}") from None
        self._unparsable_since.pop(what, None)
        return found

    async def _listed_by(self, source: MemberSource) -> list[MemberEntry]:
        return listings.parse_members(await self._fetch(source, "GET", {}), source)

    async def _listed_by_memberlist(self) -> list[MemberEntry]:
        """Read the member list with a push/pull that offers no state, and so changes nothing."""
        codec = StreamCodec(StreamSettings(compression=False), Keyring(), bytes)
        reader, why = codec.reader(dialer=True), "connection closed"
        try:
            async with await trio.open_tcp_stream(self.host, self.port) as stream:
                await stream.send_all(codec.pack(PushPull(is_join=False, nodes=()), dialer=True))
                async for chunk in stream:
                    if isinstance(reply := reader.feed(bytes(chunk)), PushPull):
                        return listings.members_in_state(reply)
        except (OSError, trio.BrokenResourceError):
            why = "cannot connect"
        except MalformedMessage as error:
            why = str(error)
        raise NoAnswer(
            f"no reply from memberlist on TCP port {self.port} ({why}); "
            "set `port`, or say in `members` how to read the member list"
        )

    def _has_socket(self) -> bool:
        """Return whether any TCP or UDP socket exists on the host."""
        for pid in processes_on(self.number)[:1]:
            for table in ("tcp", "udp", "tcp6", "udp6"):
                with suppress(OSError):
                    if Path(f"/proc/{pid}/net/{table}").read_bytes().count(b"\n") > 1:
                        return True
        return False

    async def request(self, step: str, **values: str | Sequence[str]) -> bytes:
        """Send the product's request for a step, and return the reply.

        Raises:
            OperationError: If it fails.
        """
        assert self.program.launcher is not None, "the loader must reject this step"
        try:
            with trio.fail_after(OPERATION_TIMEOUT):
                return await self._fetch(self.program.launcher.requests[step], "PUT", values)
        except (NoAnswer, MalformedMessage, trio.TooSlowError) as error:
            text = f"{self.name}: {step} failed: {str(error) or 'timed out'}"
            raise OperationError(printable(text), may_have_happened=True) from None

    async def _fetch(self, request: NodeRequest, method: str, extra: Placeholders) -> bytes:
        values = {**self._values, **extra}
        if request.command:
            return await self._output_of(expand(request.command, values))
        texts = {name: quote(text, ":") for name, text in values.items() if isinstance(text, str)}
        url = ",".join(expand([request.url], {**values, **texts}))
        try:
            async with self._client.stream(method, url, timeout=None) as response:
                body = await _read_all(response.aiter_bytes())
        except (httpx.HTTPError, httpx.InvalidURL) as error:
            why = "cannot connect" if isinstance(error, httpx.ConnectError) else str(error)
            raise NoAnswer(f"{url}: {why or type(error).__name__}") from None
        if not response.is_success:
            raise NoAnswer(f"{url}: status {response.status_code} {_last_line(body)}".rstrip())
        return body

    async def _output_of(self, command: list[str]) -> bytes:
        process = await self._spawn(command, subprocess.PIPE)
        assert process.stdout is not None
        assert process.stderr is not None
        errors = bytearray()

        async def read_errors(stream: AsyncIterable[bytes | bytearray]) -> None:
            async for chunk in stream:
                errors[:] = (errors + chunk)[-TAIL_WIDTH:]

        try:
            async with process.stdout, process.stderr, plain_nursery() as nursery:
                nursery.start_soon(read_errors, process.stderr)
                output = await _read_all(process.stdout)
            status = await process.wait()
        finally:
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                with trio.CancelScope(shield=True):
                    await process.wait()
        if status:
            why = _last_line(errors) or _last_line(output)
            raise NoAnswer(f"{Path(command[0]).name} exited with status {status}: {why}")
        return output

    async def leave(self) -> None:
        """Make the program leave the cluster, and wait until it has exited.

        Raises:
            OperationError: If it does not exit in time. It is killed then.
        """
        assert self._process is not None
        self._is_stopping = True
        launcher = self.program.launcher
        if launcher and "leave" in launcher.requests:
            try:
                await self.request("leave")
            except OperationError:
                if self.is_running:  # Otherwise its exit has cut the request short.
                    raise
        else:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.Signals[f"SIG{self.program.leave_signal}"])
        with trio.move_on_after(LEAVE_TIME):
            await self._ended.wait()
            return
        await self.kill()
        raise self.error(f"was still running {LEAVE_TIME:g} s after it was asked to leave")

    async def stop(self) -> None:
        """Stop the program at the end of the run."""
        if self.is_own and self._process is not None and self.is_running:
            # SIGTERM lets swimnomad's agent complete its journal; it does not leave.
            self._is_stopping = True
            self._process.terminate()
            self.send_signal(signal.SIGCONT)
            with trio.move_on_after(STOP_TIME):
                await self._process.wait()
        await self.kill()

    async def kill(self) -> None:
        """Kill every process on the host, and wait until the log is complete."""
        if self._process is not None:
            self._is_stopping = True
            self._process.kill()
            self.send_signal(signal.SIGKILL)
            await self._ended.wait()

    def send_signal(self, sent: signal.Signals) -> None:
        """Send a signal to every process on the host."""
        signal_host(self.number, sent)

    def error(self, problem: str) -> ProgramFailed:
        """Return an error about the program, with the end of its log."""
        lines: list[str] = []
        with suppress(OSError):
            lines = [line for line in last_lines(self._log.path, TAIL_LINES) if line.strip()]
        tail = "".join(f"\n    {line.strip()[:TAIL_WIDTH]}" for line in lines)
        text = printable(f"{self.name}: {self.program.title} {problem}")
        ending = f"The end of its log:{tail}" if lines else "Its log is empty."
        return ProgramFailed(f"{text}\n{ending}", may_have_happened=False)


def _exit_text(status: int) -> str:
    if status < 0:
        return f"was killed by signal {-status}"
    return f"exited with status {status}" + ("" if status else "; it must stay in the foreground")


def _gossip_message(line: str) -> LogMessage | None:
    parsed = parse_line(line)
    return None if parsed.is_wan else parsed.message()  # Consul's servers log a second pool.


async def _read_all(stream: AsyncIterable[bytes | bytearray]) -> bytes:
    data = bytearray()
    async for chunk in stream:
        data += chunk
        if len(data) > REPLY_BYTES_MAX:
            raise MalformedMessage(f"longer than {REPLY_BYTES_MAX:,} bytes")
    return bytes(data)


def _last_line(output: bytes | bytearray) -> str:
    return output.decode(errors="replace").strip().rpartition("\n")[2][:TAIL_WIDTH]
