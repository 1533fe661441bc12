"""A minimal single-task wake-up primitive, cheaper than `trio.Event`."""

import trio


class Waiter:
    """A slot in which one task can sleep until it is woken."""

    __slots__ = ("_task",)

    def __init__(self) -> None:
        self._task: trio.lowlevel.Task | None = None

    @property
    def is_taken(self) -> bool:
        """Whether a task is waiting."""
        return self._task is not None

    async def wait(self) -> None:
        """Wait until `wake` is called; earlier calls to `wake` are ignored."""
        assert self._task is None, "another task is already waiting"
        self._task = trio.lowlevel.current_task()
        await trio.lowlevel.wait_task_rescheduled(self._give_up)

    def wake(self) -> None:
        """Wake the waiting task, if there is one."""
        if self._task is not None:
            task, self._task = self._task, None
            trio.lowlevel.reschedule(task)

    def _give_up(self, _: object) -> trio.lowlevel.Abort:
        self._task = None
        return trio.lowlevel.Abort.SUCCEEDED
