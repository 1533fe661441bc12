"""Disk faults for a process in a sandbox.

strace delays each fsync, and a tmpfs under the data directory can be filled. Neither outlives the
sandbox. `fsfreeze` would: it needs root, and leaves processes that cannot be killed until a thaw.
"""

import subprocess
from contextlib import suppress
from pathlib import Path

import trio

from swimnomad.errors import OperationError

DISK_MEGABYTES = 256
DELAY_MAX = 7 * 86_400.0
"""Seconds for which a frozen disk delays an fsync."""
_SYNCS = "fsync,fdatasync"
_POLL = 0.005


class HostDisk:
    """The disk that holds one data directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._tracer: trio.Process | None = None

    async def mount(self) -> None:
        """Put the directory on a small file system of its own, so that it can be filled."""
        self._directory.mkdir(parents=True, exist_ok=True)
        options = f"size={DISK_MEGABYTES}m,mode=700"
        await trio.run_process(["mount", "-t", "tmpfs", "-o", options, "disk", self._directory])

    def set_full(self, *, is_full: bool) -> None:
        """Take up all free space, or release it."""
        ballast = self._directory / "ballast"
        if not is_full:
            ballast.unlink(missing_ok=True)
            return
        assert self._directory.is_mount(), "mount() must be called first"
        with suppress(OSError), ballast.open("ab", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))

    async def delay_syncs(self, pid: int, seconds: float) -> None:
        """Delay each fsync of a process, until `release`.

        Raises:
            OperationError: If the process cannot be traced.
        """
        delay = f"-einject={_SYNCS}:delay_enter={round(1e6 * min(seconds, DELAY_MAX))}"
        command = ["strace", "-qqf", "-o/dev/null", f"-etrace={_SYNCS}", delay, f"-p{pid}"]
        self._tracer = tracer = await trio.lowlevel.open_process(command, stderr=subprocess.PIPE)
        assert tracer.stderr is not None
        async with tracer.stderr:
            while tracer.poll() is None:
                if _is_traced(pid, tracer.pid):
                    return
                await trio.sleep(_POLL)
            why = (await tracer.stderr.receive_some()).decode(errors="replace").strip()
        raise OperationError(f"cannot slow down the disk: {why}", may_have_happened=False)

    async def release(self) -> None:
        """Stop delaying, which also lets the waiting calls continue."""
        tracer, self._tracer = self._tracer, None
        if tracer is not None:
            tracer.kill()
            await tracer.wait()


def _is_traced(pid: int, tracer: int) -> bool:
    with suppress(OSError):
        return f"TracerPid:\t{tracer}\n" in Path(f"/proc/{pid}/status").read_text()
    return False
