"""Reaches the HTTP APIs of pods through `kubectl port-forward`, without a route to them.

`kubectl get --raw` would be simpler, but cannot send a token header.
"""

import re
import subprocess
import threading
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from urllib.parse import urlsplit

import trio

from swimnomad.base.children import until_input_closes
from swimnomad.clusters.kubernetes.kubectl import CALL_TIME, Kubectl, KubectlError
from swimnomad.clusters.state.access import NoReply
from swimnomad.clusters.state.namespace import PodFacts

_FORWARDING = re.compile(r"Forwarding from 127\.0\.0\.1:(\d+)")
_REPORT_TIME = 0.5
"""Seconds to wait for kubectl's error message after it closes a connection."""


class PodTunnels:
    """Port-forwards to the pods of a cluster. They stay open across event loops, until `close`.

    Args:
        kubectl: Starts the port-forwards.
        list_pods: Lists the pods again, and returns those to read by the URLs of their APIs.
        named_workload: The workload that the user has named; empty if none.
    """

    def __init__(
        self,
        kubectl: Kubectl,
        list_pods: Callable[[], Awaitable[Mapping[str, PodFacts]]],
        named_workload: str,
    ) -> None:
        self._kubectl, self._list_pods, self._named_workload = kubectl, list_pods, named_workload
        self._pods: Mapping[str, PodFacts] = {}
        self._forwards: dict[tuple[str, str], _Forward] = {}
        """The port-forwards by URL and pod. Another pod may take over an address."""

    async def targets(self) -> dict[str, str]:
        self._pods = await self._list_pods()
        for key in self._forwards.keys() - {(url, pod.name) for url, pod in self._pods.items()}:
            self._forwards.pop(key).stop()
        return {url: pod.name for url, pod in self._pods.items()}

    def named_targets(self) -> list[str]:
        return [url for url, pod in self._pods.items() if pod.workload == self._named_workload]

    @asynccontextmanager
    async def route(self, url: str) -> AsyncIterator[str]:
        pod, address = self._pods[url], urlsplit(url)
        if not pod.is_running:
            raise NoReply("silent", "the container is not running")
        forward = await self._open(url, pod)
        forward.has_failed.clear()
        try:
            yield f"{address.scheme}://127.0.0.1:{forward.port}"
        except NoReply as error:
            if error.contact == "answered":
                raise
            # kubectl accepts a connection before it has one to the pod.
            await _wait(forward.has_failed, _REPORT_TIME)
            if not forward.has_failed.is_set():
                raise
            if "connection refused" in "".join(forward.errors):
                text = f"nothing listens on port {address.port} of localhost in its pod"
                raise NoReply("silent", text) from None
            raise NoReply("silent", "the port-forward to its pod was closed") from None

    async def _open(self, url: str, pod: PodFacts) -> _Forward:
        """Return a port-forward that listens, or raise `NoReply`."""
        forward = self._forwards.get((url, pod.name))
        if forward is None or forward.has_ended.is_set():
            try:
                forward = _Forward(self._kubectl, pod.name, urlsplit(url).port)
            except OSError as problem:
                raise NoReply("skipped", f"cannot run kubectl: {problem.strerror}") from None
            self._forwards[url, pod.name] = forward
        await _wait(forward.has_started, CALL_TIME)
        if forward.port:
            return forward
        # This says nothing about the program, which must not be taken for stopped.
        error = KubectlError("".join(forward.errors))
        needs = f"; it needs {error.permission}" if error.permission else ""
        raise NoReply("skipped", f"port-forward failed: {error}{needs}")

    def close(self) -> None:
        while self._forwards:
            self._forwards.popitem()[1].stop()


class _Forward:
    """One process of `kubectl port-forward`. A thread reads its output."""

    def __init__(self, kubectl: Kubectl, pod: str, pod_port: int | None) -> None:
        self.port = 0
        self.errors: deque[str] = deque(maxlen=3)
        self.has_started, self.has_failed = threading.Event(), threading.Event()
        self.has_ended = threading.Event()
        command = kubectl.command(
            "port-forward", f"pod/{pod}", f":{pod_port}", "--address=127.0.0.1"
        )
        self._process = subprocess.Popen(
            until_input_closes(command),
            cwd=kubectl.directory,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
        threading.Thread(target=self._read_output, daemon=True).start()

    def _read_output(self) -> None:
        with self._process:
            for line in self._process.stdout or ():
                if listening := _FORWARDING.match(line):
                    self.port = int(listening[1])
                    self.has_started.set()
                elif not line.startswith("Handling connection"):
                    self.errors.append(line)
                    self.has_failed.set()
        for event in (self.has_ended, self.has_failed, self.has_started):
            event.set()

    def stop(self) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.wait()


async def _wait(event: threading.Event, seconds: float) -> None:
    if not event.is_set():
        await trio.to_thread.run_sync(event.wait, seconds, abandon_on_cancel=True)
