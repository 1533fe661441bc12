"""Runs a function with `trio.run`, on the clock of its node."""

import select
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import cache
from importlib import import_module
from types import SimpleNamespace
from typing import Any

import trio

from swimnomad.features.apps.sim.hooks.polling import ONE_SHOT, Epoll
from swimnomad.features.apps.sim.net.state import READABLE, WRITABLE
from swimnomad.features.apps.sim.process import Process, running


class _Clock(trio.abc.Clock):
    """The node's clock, without the random offset of trio's default one."""

    def __init__(self, process: Process) -> None:
        self._scheduler = process.scheduler

    def start_clock(self) -> None:
        pass

    def current_time(self) -> float:
        return self._scheduler.now

    def deadline_to_sleep_time(self, deadline: float) -> float:
        return deadline - self._scheduler.now


@cache
def _use_epoll_in_processes() -> None:
    """Give trio its Linux I/O manager on a platform without `epoll`. No public name does that."""
    scheduler, manager = (vars(import_module(f"trio._core.{one}")) for one in ("_run", "_io_epoll"))
    manager["select"] = SimpleNamespace(
        epoll=lambda: running.process and Epoll(running.process),
        **{"EPOLLIN": READABLE, "EPOLLOUT": WRITABLE, "EPOLLONESHOT": ONE_SHOT},
    )
    native = scheduler["TheIOManager"]
    scheduler["TheIOManager"] = lambda: (manager["EpollIOManager"] if running.process else native)()


class TrioMain:
    """The order of ready tasks is random, as always in trio, but follows the seed."""

    def __init__(self, process: Process, main: Callable[[], Coroutine[Any, Any, None]]) -> None:
        self._process, self._main = process, main
        self._scope = trio.CancelScope()
        self._token: trio.lowlevel.TrioToken | None = None
        if not hasattr(select, "epoll"):
            _use_epoll_in_processes()

    def run(self) -> None:
        try:
            trio.run(self._run_main, clock=_Clock(self._process))
        except trio.TrioInternalError as error:  # An interruption has hit trio's own code.
            raise error.__cause__ or error from None

    async def _run_main(self) -> None:
        self._token = trio.lowlevel.current_trio_token()
        with self._scope:
            await self._main()

    def close(self) -> None:
        """Do nothing: trio's streams do not warn when they are collected."""

    def cancel(self) -> None:
        """Cancel the main task, and with it all others."""
        if self._token is not None:
            with suppress(trio.RunFinishedError):
                self._token.run_sync_soon(self._scope.cancel)

    abort = cancel
