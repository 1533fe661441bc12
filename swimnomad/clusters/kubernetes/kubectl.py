"""Runs the user's kubectl, so that their contexts and logins apply."""

import re
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Literal

import msgspec
import trio

from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.clusters.api import read_all
from swimnomad.errors import MalformedMessage, OperationError, UsageError
from swimnomad.live.runtime.nurseries import plain_nursery

CALL_TIME = 60.0
"""Seconds for one call, which may include a login."""
OUTPUT_BYTES_MAX = 256_000_000
PARALLEL_MAX = 8
ReadVerb = Literal["config", "version", "get", "logs", "port-forward"]
_FORBIDDEN = re.compile(r'cannot (\w+) resource "([\w/]+)"')
_ERROR_MAX = 300


class KubectlError(OperationError):
    """A call of kubectl failed.

    Attributes:
        permission: The permission that was denied, such as `list on pods`; otherwise empty.
    """

    def __init__(self, output: str) -> None:
        denied = _FORBIDDEN.search(output)
        self.permission = f"{denied[1]} on {denied[2]}" if denied else ""
        last = output.strip().rpartition("\n")[2].removeprefix("error: ").rstrip(".")
        text = "permission denied" if denied else redact(last)[:_ERROR_MAX] or "kubectl failed"
        super().__init__(printable(text), may_have_happened=False)


class Kubectl:
    """Calls kubectl for one namespace. Methods raise `KubectlError`.

    The context is named in every call, so that switching it meanwhile has no effect.

    Attributes:
        directory: The working directory of all calls, since KUBECONFIG may be a relative path.
    """

    def __init__(self, namespace: str, context: str = "") -> None:
        self.namespace, self.context = namespace, context
        self.directory = Path.cwd()
        self._limiter = trio.CapacityLimiter(PARALLEL_MAX)

    @classmethod
    async def in_current_context(cls, namespace: str) -> Kubectl:
        """Return an instance for the user's context, or raise `UsageError` without kubectl."""
        if shutil.which("kubectl") is None:
            raise UsageError("Kubernetes is read with kubectl, which is not on PATH")
        try:
            output = await cls(namespace).run("config", "current-context")
        except KubectlError:  # In a pod, kubectl uses the service account.
            return cls(namespace)
        return cls(namespace, output.decode(errors="replace").strip())

    def command(self, verb: ReadVerb, *arguments: str) -> list[str]:
        """Return a command line."""
        context = [f"--context={self.context}"] if self.context else []
        return ["kubectl", *context, f"--namespace={self.namespace}", verb, *arguments]

    async def run(self, verb: ReadVerb, *arguments: str) -> bytes:
        """Return the output of a call."""
        command = self.command(verb, *arguments)
        try:
            async with self._limiter:
                with trio.fail_after(CALL_TIME):
                    status, output, errors = await _run(command, self.directory)
        except trio.TooSlowError:
            raise KubectlError(f"kubectl did not finish within {CALL_TIME:g} s") from None
        except (OSError, MalformedMessage) as error:
            raise KubectlError(f"kubectl failed: {error}") from None
        if status:
            raise KubectlError(errors.decode(errors="replace"))
        return output

    async def read[T](self, kind: type[T], verb: ReadVerb, *arguments: str) -> T:
        """Return the decoded JSON output of a call."""
        output = await self.run(verb, *arguments, "--output=json")
        try:
            return msgspec.json.decode(output, type=kind)
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise KubectlError(f"unexpected output: {error}") from None


async def _run(command: Sequence[str], directory: Path) -> tuple[int, bytes, bytes]:
    """Return the exit status, the output and the errors of a process."""
    process = await trio.lowlevel.open_process(
        command,
        cwd=directory,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    assert process.stdout is not None
    assert process.stderr is not None
    errors = bytearray()

    async def read_errors(stream: trio.abc.ReceiveStream) -> None:
        errors.extend(await read_all(stream))

    try:
        async with process.stdout, process.stderr, plain_nursery() as nursery:
            nursery.start_soon(read_errors, process.stderr)
            output = await read_all(process.stdout, OUTPUT_BYTES_MAX)
        return await process.wait(), output, bytes(errors)
    finally:
        process.kill()
        with trio.CancelScope(shield=True):
            await process.wait()
