"""The thread-local state through which code finds its event loop and its task."""

from __future__ import annotations

import asyncio
import sys
from dataclasses import dataclass, field
from typing import Any

from trio._core import _run

_trio: Any = _run


@dataclass(slots=True)
class LoopState:
    """The state of a loop that is not running.

    While a process runs, this holds the state of any loop that runs the simulation itself, as in
    the lab or a notebook.
    """

    library: str | None
    generator_hooks: tuple[Any, ...] = (None, None)
    loop: asyncio.AbstractEventLoop | None = None
    task: asyncio.Task[Any] | None = None
    trio_context: dict[str, object] = field(default_factory=dict)

    def swap(self) -> None:
        """Exchange this state with the thread's."""
        loop = asyncio._get_running_loop()
        task = asyncio.current_task(loop) if loop else None
        if loop and task:
            asyncio._leave_task(loop, task)
        asyncio._set_running_loop(self.loop)
        if self.loop and self.task:
            asyncio._enter_task(self.loop, self.task)
        self.loop, self.task = loop, task

        context = _trio.GLOBAL_RUN_CONTEXT.__dict__
        if context or self.trio_context:
            entering, self.trio_context = self.trio_context, context.copy()
            context.clear()
            context.update(entering)

        sniffio, hooks = _trio.sniffio_library, sys.get_asyncgen_hooks()
        sniffio.name, self.library = self.library, sniffio.name
        sys.set_asyncgen_hooks(*self.generator_hooks)
        self.generator_hooks = hooks
