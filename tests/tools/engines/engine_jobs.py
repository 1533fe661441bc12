"""Test jobs, defined at module level so that workers can import them."""

import os
import signal
import time
from pathlib import Path

from swimnomad.errors import ConfigError, SwimnomadError


class UnpicklableError(SwimnomadError):
    """An error that cannot be unpickled, because its constructor takes two arguments."""

    def __init__(self, one: int, other: int) -> None:
        super().__init__(f"{one} and {other}")


def square(number: int) -> int:
    return number * number


def process_of(number: int) -> int:
    return os.getpid()


def fail(kind: str) -> object:
    """Simulate the failure mode given by `kind`."""
    match kind:
        case "refused":
            raise ConfigError("nodes: found 0: allowed is 1 and more")
        case "awkward":
            raise UnpicklableError(1, 2)
        case "crashed":
            raise ZeroDivisionError("a mistake of ours")
        case "unsendable":
            return lambda: None
        case "killed":
            os.kill(os.getpid(), signal.SIGKILL)
    return kind


def write_pid_and_block(folder: Path) -> None:
    """Create a file named after the process ID, then block forever."""
    (folder / str(os.getpid())).touch()
    while True:
        time.sleep(0.01)


def die_or_square(number: int) -> int:
    """Square a number, or kill the process if the number is 7."""
    if number == 7:
        os.kill(os.getpid(), signal.SIGKILL)
    return number * number


def slow_process_of(seconds: float) -> int:
    """Simulate a job of this length without using the CPU; return the worker's process ID."""
    time.sleep(seconds)
    return os.getpid()
