"""Child processes that clean up when their parent exits, even after SIGKILL.

The child's standard input is a socket, which the kernel closes when the parent exits. A script's
worker drives its cluster over that socket. Any other run starts a cleaner, which only waits.

When the socket closes, a cleaner stops the agents, removes the containers, or undoes the faults in
the ledger. An agent starts only after its PID is stored, so the cleaner misses none. The run itself
stays in the caller's process, which has the observers and the lock of an attached cluster.
"""

import logging
import os
import pickle
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from multiprocessing.connection import Connection, Pipe

from swimnomad.base.children import module_command
from swimnomad.base.texts import printable
from swimnomad.errors import SwimnomadError

logger = logging.getLogger(__name__)


def start_child(command: list[str]) -> tuple[subprocess.Popen[bytes], Connection]:
    """Start a process that calls `connect_to_parent`, and return it with the connection."""
    connection, child_end = Pipe()
    with child_end:  # In a new session, it gets neither Ctrl-C nor a signal to our process group.
        process = subprocess.Popen(command, stdin=child_end.fileno(), start_new_session=True)
    return process, connection


def connect_to_parent() -> Connection:
    """Take the connection from standard input, so that no further child inherits it."""
    connection = Connection(os.dup(0))
    with open(os.devnull) as nothing:
        os.dup2(nothing.fileno(), 0)
    return connection


@contextmanager
def cleaned_up_if_killed(clean_up: Callable[[], object]) -> Iterator[None]:
    """Have a child process call a picklable function if this process dies inside the block."""
    cleaner, connection = start_child(module_command(__name__))
    with connection, cleaner:
        try:
            connection.send(clean_up)
            yield
        finally:
            cleaner.kill()


def main() -> None:
    """Wait until the parent has died, and then call its function."""
    # A CI runner signals all processes at once. Unlike SIG_IGN, a handler is not inherited.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: None)
    with connect_to_parent() as parent, suppress(EOFError):
        # Unpickle only when needed, because the imports would take CPU time from the run.
        pickled = parent.recv_bytes()
        parent.poll(None)
        try:
            pickle.loads(pickled)()
        except SwimnomadError as error:
            logger.error("cannot clean up after the killed run: %s", printable(str(error)))


if __name__ == "__main__":
    main()
