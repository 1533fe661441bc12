"""The user's own code in a run: its exits, exceptions, output and traffic."""

from collections import Counter, deque

from msgspec.structs import replace

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.events import (
    AppLogged,
    ProgramExited,
    ProgramFinished,
    ProgramPrinted,
)
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.nodes import ProcessChanged
from swimnomad.scenario.facts.topic import on
from swimnomad.scenario.facts.user_errors import AppError

OUTPUT_LINES = 3


def never_awaited(error: AppError) -> AppError:
    """Return the exception of a crashed task, with the reason why it fails the run."""
    return replace(error, traceback=f"{error.traceback}\nNothing awaited this task.")


class AppSimulated(RunEvent, frozen=True):
    """The nodes run the user's code in the simulator, whose sockets have sent this much so far."""

    time: float
    messages: int = 0
    bytes: int = 0


class AppErrorLogged(RunEvent, frozen=True):
    """An exception was logged. Only the first of each process needs to be described."""

    time: float
    error: AppError | None


class AppTaskChanged(RunEvent, frozen=True):
    """A task has crashed with `error`. With None, it was awaited, or no longer can be."""

    time: float
    node: str
    number: int
    error: AppError | None


class AppNoted(RunEvent, frozen=True):
    """The application asked for something that is not simulated, as `text` says."""

    time: float
    text: str


class AppTimingsSet(RunEvent, frozen=True):
    """The application gave a member other timings than the cluster's."""

    time: float


class Applications(FeatureTopic):
    """What the user's code has done on all nodes."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self.traffic: AppSimulated | None = None
        """What its own sockets have sent; None unless it runs in the simulator."""
        self.logged = 0
        """The number of exceptions that were only logged."""
        self.first_logged: AppError | None = None
        self.crashed_tasks: dict[tuple[str, int], AppError] = {}
        """The exception of each task that may still be awaited, by node and number."""
        self.finished: dict[str, float] = {}
        """When the latest process of each node ended by itself, without an error."""
        self.exits: Counter[str] = Counter()
        """How often a program with `restart-after` has exited by itself, by node."""
        self.last_output: dict[str, deque[str]] = {}
        """The last lines that each node has printed."""
        self.notes: dict[str, None] = {}
        self.has_own_timings = False

    @property
    def is_simulated(self) -> bool:
        """Whether the nodes run the user's own code in the simulator."""
        return self.traffic is not None

    def abandoned_tasks(self, now: float, node: str | None = None) -> list[RunEvent]:
        """Return the events that count the crashed tasks of a node, or of all, as only logged."""
        return [
            event
            for (name, number), error in self.crashed_tasks.items()
            if node in (None, name)
            for event in (AppTaskChanged(now, name, number, None), AppErrorLogged(now, error))
        ]

    @on(AppSimulated)
    def _on_simulated(self, event: AppSimulated) -> None:
        self.traffic = event

    @on(AppErrorLogged)
    def _on_logged(self, event: AppErrorLogged) -> None:
        self.logged += 1
        self.first_logged = self.first_logged or event.error

    @on(AppTaskChanged)
    def _on_task(self, event: AppTaskChanged) -> None:
        if event.error is None:
            self.crashed_tasks.pop((event.node, event.number), None)
        else:
            self.crashed_tasks[event.node, event.number] = event.error

    @on(AppNoted)
    def _on_note(self, event: AppNoted) -> None:
        self.notes[event.text] = None

    @on(AppTimingsSet)
    def _on_timings(self, event: AppTimingsSet) -> None:
        self.has_own_timings = True

    @on(ProgramPrinted)
    @on(AppLogged)
    def _on_printed(self, event: ProgramPrinted | AppLogged) -> None:
        self.last_output.setdefault(event.node, deque(maxlen=OUTPUT_LINES)).append(event.line)

    @on(ProgramFinished, "nodes")
    def _on_finished(self, event: ProgramFinished) -> None:
        self.finished[event.node] = event.time

    @on(ProgramExited)
    def _on_exited(self, event: ProgramExited) -> None:
        self.exits[event.node] += 1

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        if change.is_start:
            self.finished.pop(change.node, None)
