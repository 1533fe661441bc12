"""Runs a node's program on a host: swimnomad's agent, a product or a command."""

import math
import os
import re
import shutil
import signal
import subprocess
from collections.abc import AsyncIterable, Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import httpx
import trio  # noqa: TID251 - real programs run in real time

from swimnomad.base.children import RESTART_HINT, STDIN_HINT, exit_text, module_command
from swimnomad.base.redaction import KnownSecrets, redact
from swimnomad.base.texts import printable
from swimnomad.clusters.api import read_all
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.clusters.program_node import (
    TAIL_LINES,
    TAIL_WIDTH,
    NoAnswer,
    ProgramFailed,
    ProgramNode,
    last_line,
)
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.live.cluster.stored import STOP_TIME
from swimnomad.live.hosts.capped_log import CappedLog
from swimnomad.live.hosts.disks import HostDisk
from swimnomad.live.hosts.network import (
    address_of,
    inside,
    processes_on,
    signal_host,
    take_host_name,
)
from swimnomad.live.logs.log_tail import last_lines
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.products.launch import NodeSetup, expand
from swimnomad.products.logs.lines import without_colours
from swimnomad.products.program import Program, node_values
from swimnomad.products.serf_agent import SERF_AGENT
from swimnomad.protocol.cluster_events import QueueName
from swimnomad.scenario.backends.agents.kept_files import note_variables
from swimnomad.scenario.backends.hosts import serf_calls

LEAVE_TIME = 30.0
IDLE_TIME, SETTLE_TIME = 0.5, 2.0
"""Seconds after which a program has started: of being idle, or of having a socket."""
_DRAIN_TIME = 2.0
_ASSERTION = re.compile(r"[ |]*(AssertionError(?:: .*)?)\s*")
"""The last line of Python's traceback for a failed assertion, also in an exception group."""
_THREAD_CRASH = re.compile(r"Exception in thread .*:\s*$")
_EXCEPTION = re.compile(r"(?:  \| )?((?:[\w<>]+\.)*[A-Za-z_]\w*(?:: .*)?)\s*")
"""The first and the last line of what Python prints when an exception ends a thread."""
_INPUT_SYMPTOMS = re.compile(r"\bEOF|\bstdin\b")
"""What a program prints that fails at the end of its input."""
_ENVIRONMENT = {
    "CHECKPOINT_DISABLE": "1",  # HashiCorp's update checks
    "PYTHONUNBUFFERED": "1",  # Log lines are timed on arrival.
    # The user's values are for their own agents; `serf` commands must reach the host's.
    "SERF_RPC_ADDR": "",
    "SERF_RPC_AUTH": "",
}


def check_executables(program: Program) -> None:
    """Raise `UsageError` if the working directory or an executable of a program is missing."""
    program.check_directory()
    _executable(program)
    for request in (program.members, program.leader):
        if request and request.command:
            program.find(request.command[0])


def _executable(program: Program) -> list[str]:
    """Return the start of a program's command line.

    Raises:
        UsageError: If its executable does not exist.
    """
    launcher = program.launcher
    if launcher is None or program.binary:
        return [program.find(program.binary or program.command[0])]
    if not launcher.binaries:
        return module_command("swimnomad")
    for name in launcher.binaries:
        if path := shutil.which(name):
            return [os.path.abspath(path)]
    raise UsageError(
        f"cannot find {' or '.join(launcher.binaries)} on PATH; "
        f"install {launcher.title or program.title}, or give its path with --binary"
    )


class HostNode(ProgramNode):
    """A node's program on its host. The program may change at each start.

    Args:
        name: The node's name in the scenario.
        number: The number of its first host.
        program: The program for the first start.
        directory: The directory for its log, configuration and data.
        client: The HTTP client.
    """

    def __init__(
        self, name: str, number: int, program: Program, directory: Path, client: httpx.AsyncClient
    ) -> None:
        super().__init__(name, address_of(number), program)
        self.number = self._first_number = number
        self.directory = directory
        self.client = client
        self.disk = HostDisk(directory / "data")
        self.on_exit: Callable[[], None] | None = None
        """Called if the program exits by itself; if None, that is a `failure`."""
        self.on_restartable_exit: Callable[[float], None] = lambda _: None
        """Called instead, with the delay, if the program has `restart-after`."""
        self.on_output: Callable[[str], None] = lambda _: None
        """Called with each line that a test program prints."""
        self.on_finished: Callable[[], None] = lambda: None
        """Called if a test program exits with 0."""
        self.on_error: Callable[[str, ProgramFailed], None] = lambda *_: None
        """Called with a headline if a test fails, a thread crashes, or an assertion is logged."""
        self.zone = ""
        self.grace: float | None = None
        """Seconds after which the next leave ends with a kill, and without an error."""
        self.has_member_list = False
        self._secrets: list[KnownSecrets] = []
        self._log = CappedLog(directory / "log")
        self._process: trio.Process | None = None
        self._working_directory: Path | None = None
        self._is_stopping = False
        self._ended = trio.Event()

    @property
    def is_running(self) -> bool:
        """Whether the process exists, paused or not."""
        return self._process is not None and self._process.poll() is None

    @property
    def is_tool(self) -> bool:
        """Whether its program only uses the cluster, and is no member."""
        return self.program.test or self.is_client

    @property
    def has_ended(self) -> bool:
        """Whether the process has exited, and that has been reported."""
        return self._ended.is_set()

    def move(self, number: int) -> None:
        """Start the next process on another host."""
        self.number, self.host = number, address_of(number)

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
        values = node_values(
            self.name, self._first_number, self.host, self.port, setup.data, setup.seeds, peers
        )
        self._values = {**values, "binary": start[0]}
        variables = program.environment(self._values)
        self._secrets.append(KnownSecrets(variables))
        setup.data.mkdir(parents=True, exist_ok=True)
        note_variables(self.directory, variables)
        self._working_directory = None
        if program.launcher:
            launch = program.launcher.launch(setup)
            for path, text in launch.files.items():
                path.write_text(text, encoding="utf-8")
            start += launch.arguments
            self._working_directory = launch.directory
        start += expand(program.command[1:] or program.args, self._values)
        self.logged, self._unparsable_since, self.has_member_list = {}, {}, not self.is_tool
        self._is_stopping, self._ended = False, trio.Event()
        stdin = subprocess.PIPE if program.stdin == "open" else subprocess.DEVNULL
        self._process = await self._spawn(start, stdin, subprocess.STDOUT)
        nursery.start_soon(self._follow, self._process, self._ended)

    async def _spawn(self, command: Sequence[str], stdin: int, stderr: int) -> trio.Process:
        extra = self.program.environment(self._values)
        enter, *arguments = inside(self.number)
        try:
            return await trio.lowlevel.open_process(
                # The program's own PATH may lack the command that enters the host.
                [shutil.which(enter) or enter, *arguments, *command],
                stdin=stdin,
                stdout=subprocess.PIPE,
                stderr=stderr,
                cwd=self.program.directory or self._working_directory,
                env={**os.environ, **_ENVIRONMENT, **extra},
                start_new_session=True,
                preexec_fn=partial(take_host_name, self.name) if self.program.command else None,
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
                self._report_exit(status)
        finally:
            ended.set()
            if process.stdin is not None:
                await trio.aclose_forcefully(process.stdin)

    def _report_exit(self, status: int) -> None:
        if self.program.test and status == 0:
            self.on_finished()
        elif self.program.test:
            self.on_error(f"Exit: the program {exit_text(status)}", self.error(exit_text(status)))
        elif self.program.restart_after:
            self.has_member_list = False  # Nothing must wait for this process to become ready.
            self.on_restartable_exit(self.program.restart_after)
        elif self.on_exit:
            self.on_exit()
        else:
            hint = f"\n{RESTART_HINT}" if self.program.command else ""
            self.failure = ProgramFailed(
                f"{self.error(exit_text(status))}{hint}", may_have_happened=False
            )

    async def _read_log(self, output: AsyncIterable[bytes | bytearray]) -> None:
        has_thread_crashed = False
        async for line in self._log.follow(output):
            self.note_line(line)
            plain = without_colours(line) if self.program.command else ""
            if self.program.test:
                self.on_output(redact(plain, of_program=True))
            if found := _ASSERTION.fullmatch(plain):
                self.on_error(found[1], self.error("logged a failed assertion"))
            elif has_thread_crashed and (found := _EXCEPTION.fullmatch(plain)):
                has_thread_crashed = False
                self.on_error(found[1], self.error("had an uncaught exception in a thread"))
            elif _THREAD_CRASH.search(plain):
                has_thread_crashed = True

    def error(self, problem: str) -> ProgramFailed:
        """Also name `stdin` if the program may have failed or quit for lack of input."""
        error = super().error(problem)
        has_quit = self._process is not None and self._process.poll() == 0
        is_suspect = has_quit or _INPUT_SYMPTOMS.search(str(error))
        if is_suspect and self.program.command and self.program.stdin == "empty":
            text = f"{error}\nThe program's standard input is empty. {STDIN_HINT}"
            return ProgramFailed(text, may_have_happened=False)
        return error

    async def check_running(self) -> None:
        """Raise `ProgramFailed` if the program has exited by itself."""
        if not self.is_running:
            await self._ended.wait()
        if self.failure:
            raise self.failure

    async def wait_settled(self, timeout: float) -> None:
        """Wait until a program has started that may have no member list.

        It has none if it does not return one before it is idle, or soon after it opens a socket.

        Raises:
            ProgramFailed: If it exits first, or the timeout expires.
        """
        idle_since = socket_since = trio.current_time()
        with trio.move_on_after(timeout):
            while True:
                with suppress(NoAnswer), trio.move_on_after(SETTLE_TIME):
                    await self.members()
                    return
                now = trio.current_time()
                if self._is_computing():
                    idle_since = now
                if not self._has_socket():
                    socket_since = now
                if now - idle_since > IDLE_TIME or now - socket_since > SETTLE_TIME:
                    self.has_member_list = False
                    return
                await trio.sleep(IDLE_TIME / 10)
        hint = f". {STDIN_HINT}" if self.program.stdin == "empty" else ""
        raise self.error(f"was not ready after {timeout:g} s: it is busy, and has no socket{hint}")

    def _is_computing(self) -> bool:
        """Return whether a thread on the host is running, or waiting for a CPU or the disk."""
        for pid in processes_on(self.number):
            with suppress(OSError):  # It has exited.
                for status in Path(f"/proc/{pid}/task").glob("*/stat"):
                    if status.read_bytes().rpartition(b") ")[2][:1] in (b"R", b"D"):
                        return True
        return False

    def _has_socket(self) -> bool:
        """Return whether any TCP or UDP socket exists on the host."""
        for pid in processes_on(self.number)[:1]:
            for table in ("tcp", "udp", "tcp6", "udp6"):
                with suppress(OSError):
                    if Path(f"/proc/{pid}/net/{table}").read_bytes().count(b"\n") > 1:
                        return True
        return False

    async def _output_of(self, command: list[str]) -> bytes:
        process = await self._spawn(command, subprocess.DEVNULL, subprocess.PIPE)
        assert process.stdout is not None
        assert process.stderr is not None
        errors = bytearray()

        async def read_errors(stream: AsyncIterable[bytes | bytearray]) -> None:
            async for chunk in stream:
                errors[:] = (errors + chunk)[-TAIL_WIDTH:]

        try:
            async with process.stdout, process.stderr, plain_nursery() as nursery:
                nursery.start_soon(read_errors, process.stderr)
                output = await read_all(process.stdout)
            status = await process.wait()
        finally:
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                with trio.CancelScope(shield=True):
                    await process.wait()
        if status:
            why = last_line(errors) or last_line(output)
            raise NoAnswer(f"{Path(command[0]).name} exited with status {status}: {why}")
        return output

    @property
    def _has_serf_rpc(self) -> bool:
        """Whether it is a Serf agent with the default RPC address, and without an auth token."""
        program = self.program
        return program.definition is SERF_AGENT and not (program.args or program.env)

    async def send_event(self, name: str, payload: bytes) -> None:
        if not self._has_serf_rpc:
            await super().send_event(name, payload)
            return
        try:
            await serf_calls.send_event(self.number, name, payload)
        except Unavailable as error:
            text = printable(f"{self.name}: event failed: {error}")
            raise OperationError(text, may_have_happened=True) from None

    async def queue_depths(self) -> dict[QueueName, int]:
        if not self._has_serf_rpc:
            return await super().queue_depths()
        try:
            return await serf_calls.queue_depths(self.number)
        except Unavailable:
            return {}

    async def leave(self) -> None:
        """Make the program leave the cluster, and wait until it has exited.

        Raises:
            OperationError: If it has no `grace`, and does not exit in time. It is killed then.
        """
        grace, self.grace, self._is_stopping = self.grace, None, True
        with trio.move_on_after(math.inf if grace is None else grace):
            await self._ask_to_leave()
            with trio.move_on_after(LEAVE_TIME if grace is None else math.inf):
                await self._ended.wait()
                return
        await self.kill()
        if grace is None:
            raise self.error(f"was still running {LEAVE_TIME:g} s after it was asked to leave")

    async def _ask_to_leave(self) -> None:
        assert self._process is not None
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

    async def stop(self) -> None:
        """Stop the program at the end of the run."""
        await self.disk.release()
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

    async def set_disk(self, *, full: bool, slow: float) -> None:
        """Replace the faults of the disk. `slow` applies until the current process exits."""
        await self.disk.release()
        await trio.to_thread.run_sync(partial(self.disk.set_full, is_full=full))
        if slow and self._process is not None and self.is_running:
            syncs = self.program.launcher.syncs_per_write if self.program.launcher else 1
            await self.disk.delay_syncs(self._process.pid, slow / syncs)

    def send_signal(self, sent: signal.Signals) -> None:
        """Send a signal to every process on the host."""
        signal_host(self.number, sent)

    def _last_lines(self) -> list[str]:
        with suppress(OSError):
            return last_lines(self._log.path, TAIL_LINES)
        return []
