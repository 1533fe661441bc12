"""The process whose code a thread is running, as its event loop and the hooks see it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random
from typing import NoReturn, Protocol, cast

from swimnomad.base.names import Value
from swimnomad.live.embed.thread import simulated
from swimnomad.sim.app.net.table import SocketTable


class Process(Protocol):
    """See `AppProcess`."""

    name: str
    now: float
    thread: int
    sockets: SocketTable
    random: Random
    entropy: Random
    import_path: Sequence[str]
    wake: Callable[[], None]

    async def main(self) -> None: ...

    def emit(self, effect: Value) -> None: ...

    def write(self, stream: str, text: str) -> None: ...

    def block(self, seconds: float, is_ready: Callable[[], object] = ...) -> bool: ...

    def fail(self, error: BaseException, ago: float = 0.0) -> None: ...

    def refuse(self, what: str) -> NoReturn: ...


class _Running(Protocol):
    process: Process | None


running = cast(_Running, simulated)
