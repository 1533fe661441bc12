"""Jobs for engines under test: functions of a module, which workers import."""

from __future__ import annotations

import os
import signal
import time
from pathlib import Path

from swimnomad.errors import ConfigError, SwimnomadError


class AwkwardError(SwimnomadError):
    """Cannot be copied by `pickle`: it is made of something else than its text."""

    def __init__(self, one: int, other: int) -> None:
        super().__init__(f"{one} and {other}")


def square(number: int) -> int:
    return number * number


def process_of(number: int) -> int:
    return os.getpid()


def fail(kind: str) -> object:
    """Do what goes wrong in the way that `kind` names."""
    match kind:
        case "refused":
            raise ConfigError("nodes: found 0: allowed is 1 and more")
        case "awkward":
            raise AwkwardError(1, 2)
        case "crashed":
            raise ZeroDivisionError("a mistake of ours")
        case "unsendable":
            return lambda: None
        case "killed":
            os.kill(os.getpid(), signal.SIGKILL)
    return kind


def note_and_stay(folder: Path) -> None:
    """Leave the number of this process in a file, and never come to an end."""
    (folder / str(os.getpid())).touch()
    while True:
        time.sleep(0.01)


def die_or_square(number: int) -> int:
    """Square a number, but for 7, which ends the process."""
    if number == 7:
        os.kill(os.getpid(), signal.SIGKILL)
    return number * number


def slow_process_of(seconds: float) -> int:
    """Simulate a job of this length without using the CPU; return the worker's process ID."""
    time.sleep(seconds)
    return os.getpid()
