"""A process outside the cluster, which makes blocking calls on behalf of a test."""

import math
import threading
from collections import deque
from collections.abc import Callable
from contextlib import ExitStack

import outcome

from swimnomad.features.apps.sim.hooks.install import install_hooks
from swimnomad.features.apps.sim.process import Process
from swimnomad.features.apps.sim.turns import Wakeup

CLIENT_NAME, CLIENT_IP = "(client)", "192.0.2.1"
"""No node can have this name or this address, so a client changes nothing about the nodes."""


class ClientProcess(Process):
    """Runs functions one after another, with simulated sockets and clocks.

    Attributes:
        resources: What is closed inside the process when it is discarded.
    """

    is_isolated = False

    def __init__(self, seed: str) -> None:
        install_hooks()
        super().__init__(CLIENT_NAME, seed)
        self.resources = ExitStack()
        self._calls: deque[tuple[Callable[[], object], list[outcome.Outcome[object]]]] = deque()
        self._thread = threading.get_ident()

    def submit(self, function: Callable[[], object]) -> list[outcome.Outcome[object]]:
        """Start a call in the next turn, and return the list that will receive its outcome."""
        outcomes: list[outcome.Outcome[object]] = []
        self._calls.append((function, outcomes))
        self.wake()
        return outcomes

    def _main(self) -> None:
        with self.resources:
            while self.scheduler.wait(math.inf, lambda: self._calls):
                function, outcomes = self._calls.popleft()
                outcomes.append(outcome.capture(function))

    def _run_threads(self, wakeup: Wakeup) -> float:
        return self.scheduler.run()

    def kill(self) -> None:
        """Do nothing: no step can stop it."""

    def close(self) -> None:
        """Unwind the current call, and close the resources."""
        self.on_wake = lambda: None
        if threading.get_ident() == self._thread and self.scheduler.start_closing():
            self.scheduler.kills_polls = True
            self._inside(self._unwind, Wakeup(0.0, (), (), {}, must_leave=True))
        while self.finalizers:
            self.finalizers.popitem()[1]()

    def _unwind(self, _: Wakeup) -> None:
        self.scheduler.run_until_idle()
