"""The user's own code in one run: the processes of its nodes, and the turns that they took."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from swimnomad.base.values import Value
from swimnomad.features.apps.sim.turns import Fail, NodeProcess, Turn
from swimnomad.products.launch import Placeholders
from swimnomad.products.program import SEEDS_MAX, Program, node_values
from swimnomad.sim.collector import collect_backlog


class NodeStart(Value, frozen=True, kw_only=True):
    """One start of a node."""

    name: str
    seed: str
    """Its random seed, which also identifies it."""
    program_of: Callable[[str], Program]
    addresses: Mapping[str, str]
    """The IP address of each node, in the order of their first starts."""
    running: Sequence[str]
    """The other nodes that are running."""
    members: Sequence[str]
    """The nodes in `addresses` that run neither a test nor another tool."""
    keeps_data: bool

    @property
    def index(self) -> int:
        return list(self.addresses).index(self.name)

    def placeholders(self, data: Path = Path()) -> Placeholders:
        """Return the values for the node's command, as on `hosts`."""
        name, port = self.name, self.program_of(self.name).port
        programs = {node: self.program_of(node) for node in self.members}
        gossip = {
            node: f"{self.addresses[node]}:{(program.launcher or program).port}"
            for node, program in programs.items()
        }
        seeds = [gossip[node] for node in self.running if node in gossip][:SEEDS_MAX]
        peers = [address for node, address in gossip.items() if node != name]
        return node_values(name, self.index, self.addresses[name], port, data, seeds, peers)


@dataclass(slots=True)
class RecordedProcess:
    """A process, with its turns so far if they are kept for a replay."""

    process: NodeProcess
    turns: list[Turn] = field(default_factory=list)


class Application(ABC):
    """The processes of one run. A replay of that run gets the same ones again.

    Attributes:
        is_recorded: Whether the turns of the processes are kept.
        has_members: Whether a function reads the member lists, in place of `swimnomad.join`.
        conditions: Functions that are called after every turn, until they raise an exception.
        client: The process that sends a test's requests from outside, once there has been one.
    """

    def __init__(self, *, is_recorded: bool) -> None:
        self.is_recorded = is_recorded
        self.is_closed = self.has_hung = self.has_members = False
        self.conditions: list[Callable[[], None]] = []
        self.client: RecordedProcess | None = None
        self._processes: dict[str, RecordedProcess] = {}

    @abstractmethod
    def _start(self, start: NodeStart) -> NodeProcess:
        """Create the process for a start that has not happened before."""

    def process(self, start: NodeStart) -> RecordedProcess:
        """Return the process for one start of a node."""
        if start.seed not in self._processes:
            self._processes[start.seed] = RecordedProcess(self._start(start))
        return self._processes[start.seed]

    def check_conditions(self) -> list[Fail]:
        failures = []
        for condition in list(self.conditions):
            try:
                condition()
            except Exception as error:
                self.conditions.remove(condition)
                failures.append(Fail(error, is_fatal=False))
        return failures

    def close(self) -> None:
        """Discard the processes."""
        if not self.is_closed:
            self.is_closed = True
            for recorded in filter(None, (*self._processes.values(), self.client)):
                recorded.process.close()
            collect_backlog()
