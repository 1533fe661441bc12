"""The call stacks of this process's tasks and threads, for profiles and traces."""

from collections.abc import Iterator
from types import CodeType, FrameType

from trio.lowlevel import Task, current_root_task

from swimnomad.nomad.telemetry.pprof import CodeFrame, Stack

DEPTH_MAX = 200
"""Maximum number of frames per stack; outer frames beyond that are dropped."""


def all_tasks() -> Iterator[Task]:
    """Yield every trio task, starting with the root task."""
    pending = [root] if (root := current_root_task()) else []
    while pending:
        task = pending.pop()
        yield task
        for nursery in task.child_nurseries:
            pending += nursery.child_tasks


def await_stack(task: Task) -> Stack:
    """Return the stack at which a task is suspended."""
    return tuple(frame_of(frame, line or 0) for frame, line in task.iter_await_frames())[::-1]


def frame_of(frame: FrameType, line: int) -> CodeFrame:
    """Convert an interpreter frame at the given line to a `CodeFrame`."""
    return frame_of_code(frame.f_code, line, frame.f_globals.get("__name__", ""))


def frame_of_code(code: CodeType, line: int, module: str) -> CodeFrame:
    """Return the `CodeFrame` for a line, with a module-qualified function name."""
    name = f"{module}.{code.co_qualname}" if module else code.co_qualname
    return CodeFrame(name, code.co_filename, line, code.co_firstlineno)


def stack_of(frame: FrameType | None, until: FrameType | None = None) -> Stack:
    """Return a frame and its callers, up to and including `until`."""
    found: list[CodeFrame] = []
    while frame is not None and len(found) < DEPTH_MAX:
        found.append(frame_of(frame, frame.f_lineno or 0))
        frame = None if frame is until else frame.f_back
    return tuple(found)
