"""The simulator's end of a child process."""

import os
import select
import signal
from collections import deque
from collections.abc import Callable

from swimnomad.base.children import RESTART_HINT, exit_text
from swimnomad.base.redaction import KnownSecrets, redact
from swimnomad.base.texts import printable
from swimnomad.features.apps.sim.program.channel import Channel
from swimnomad.features.apps.sim.program.messages import Preload, Start
from swimnomad.features.apps.sim.program.template import fork_child
from swimnomad.features.apps.sim.tracebacks import ErrorText, ProgramError
from swimnomad.features.apps.sim.turns import Exit, Fail, Log, Note, Turn, Wakeup

SILENCE_MAX = 120.0
"""Real seconds to wait for a turn. The child reports a hang sooner, unless it is in C code."""
OUTPUT_BYTES_MAX = 1 << 20
"""Output of one turn that is kept."""
TAIL_LINES = 20


class ChildProcess:
    """A `NodeProcess` that runs a program.

    Raises:
        UsageError: If the program's interpreter cannot run swimnomad.
    """

    def __init__(self, start: Start) -> None:
        self.on_wake: Callable[[], None] = lambda: None
        self._start = start
        self._secrets = KnownSecrets(start.given_variables)
        self._is_leaving = False
        self._tail: deque[str] = deque(maxlen=TAIL_LINES)
        self._partial_line = b""
        self._status: int | None = None
        (wakeups, outgoing), (incoming, turns) = os.pipe(), os.pipe()
        self._descriptors = [outgoing, incoming]
        try:
            self._output = os.open(start.output, os.O_RDWR | os.O_CREAT | os.O_TRUNC)
            self._descriptors.append(self._output)
            self._template, self._pid = fork_child(start, (wakeups, turns))
        except BaseException:
            self._close_descriptors()
            raise
        finally:
            os.close(wakeups)
            os.close(turns)
        self._channel, self._replies = Channel(incoming, outgoing), select.poll()
        self._replies.register(incoming, select.POLLIN)

    def take_turn(self, wakeup: Wakeup) -> Turn:
        self._is_leaving |= wakeup.must_leave
        turn = self._exchange(wakeup)
        effects, turn.effects = turn.effects, []
        endings = [one for one in effects if _is_ending(one)]
        if endings and not turn.has_hung:
            self._replies.poll(SILENCE_MAX * 1000)  # Its interpreter flushes and closes its files.
        turn.effects += self._read_output(is_last=bool(endings))
        for effect in effects:
            if isinstance(effect, Preload):
                self._template.preload(effect, self._start.environment)
            elif isinstance(effect, Exit) and self._is_unexpected(effect.status):
                if not self._start.is_test and effect.status != -signal.SIGSYS:
                    turn.effects.append(Note(RESTART_HINT))
                turn.effects.append(self._failure("Exit", _exit_text(effect.status)))
            else:
                turn.effects.append(effect)
        return turn

    def kill(self) -> None:
        if self._status is None:
            self._status = self._template.reap(self._pid)
        self._close_descriptors()

    close = kill

    def _close_descriptors(self) -> None:
        while self._descriptors:
            os.close(self._descriptors.pop())

    def _exchange(self, wakeup: Wakeup) -> Turn:
        try:
            self._channel.send_wakeup(wakeup)
            if self._replies.poll(SILENCE_MAX * 1000):
                return self._channel.receive_turn()
        except EOFError, OSError:  # It has crashed.
            self._status = self._template.reap(self._pid)
            return Turn(wakeup.now, wakeup.now, [Exit(self._status)])
        failure = self._failure("Hang", f"did not return from C code for {SILENCE_MAX:g} s")
        return Turn(wakeup.now, wakeup.now, [failure], has_hung=True)

    def _is_unexpected(self, status: int) -> bool:
        if self._start.is_test and status == 0:
            return False
        return not (self._is_leaving or self._start.is_restarted) or status == -signal.SIGSYS

    def _read_output(self, *, is_last: bool) -> list[Log]:
        size = os.lseek(self._output, 0, os.SEEK_END)
        if not (size or (is_last and self._partial_line)):
            return []
        data = self._partial_line + os.pread(self._output, OUTPUT_BYTES_MAX, 0)
        os.ftruncate(self._output, 0)
        if size > OUTPUT_BYTES_MAX:
            data += f"\n[{size - OUTPUT_BYTES_MAX:,} bytes of output were dropped]\n".encode()
        elif is_last or len(data) > OUTPUT_BYTES_MAX:
            data += b"\n"
        lines, _, self._partial_line = data.rpartition(b"\n")
        text = lines.decode(errors="replace").rstrip("\n")
        self._tail += text.splitlines()[-TAIL_LINES:]
        return [Log("INFO", "output", text)] if text else []

    def _failure(self, kind: str, problem: str) -> Fail:
        headline = f"{kind}: the program {problem}"
        lines = "".join(f"\n    {line}" for line in self._tail)
        ending = f"The end of its output:{lines}" if lines else "It printed nothing."
        text = printable(redact(f"{headline}\n{ending}", of_program=True), keep="\n")
        return Fail(ProgramError(ErrorText(headline, headline, text)))


def _is_ending(effect: object) -> bool:
    return isinstance(effect, Exit) or (isinstance(effect, Fail) and effect.is_fatal)


def _exit_text(status: int) -> str:
    if status == -signal.SIGSYS:
        return "opened a real socket in a C extension, which is not simulated; use --on hosts"
    return exit_text(status)
