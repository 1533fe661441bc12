"""The temporary directories of programs, which are also removed if a signal ends the simulator.

Commands that handle the signal close their runs. `run`, a worker of `explore` and a user's script
do not, so a handler is installed for as long as a directory exists.
"""

import atexit
import os
import shutil
import signal
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Any

from swimnomad.features.apps.sim.program.template import kill_templates

_directories: set[Path] = set()


def create_directory() -> Path:
    _replace_handlers(signal.SIG_DFL, _on_signal)
    _directories.add(path := Path(tempfile.mkdtemp(prefix="swimnomad-")))
    return path


def remove_directory(path: Path) -> None:
    shutil.rmtree(path, ignore_errors=True)
    _directories.discard(path)
    if not _directories:
        _replace_handlers(_on_signal, signal.SIG_DFL)


def _replace_handlers(old: object, new: Any) -> None:  # noqa: ANN401 - a function or SIG_DFL
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) == old:
            with suppress(ValueError):  # Only the main thread can do this.
                signal.signal(number, new)


@atexit.register
def _remove_all() -> None:
    kill_templates()  # A program that is taking its turn would create more files.
    for path in list(_directories):
        remove_directory(path)


def _on_signal(number: int, _: object) -> None:
    _remove_all()
    signal.signal(number, signal.SIG_DFL)
    signal.raise_signal(number)


os.register_at_fork(after_in_child=_directories.clear)
