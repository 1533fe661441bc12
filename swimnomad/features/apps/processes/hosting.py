"""Runs the processes of the user's code on simulated hosts, and executes their effects."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import NamedTuple, Protocol

from swimnomad.base.names import Address
from swimnomad.base.redaction import redact
from swimnomad.base.values import Value
from swimnomad.features.apps.facts import (
    AppErrorLogged,
    Applications,
    AppNoted,
    AppSimulated,
    AppTaskChanged,
    never_awaited,
)
from swimnomad.features.apps.processes.application import Application, NodeStart
from swimnomad.features.apps.processes.turns import TurnScheduler
from swimnomad.features.apps.sim.net.messages import SocketEffect
from swimnomad.features.apps.sim.net.ports import Interface
from swimnomad.features.apps.sim.tracebacks import ErrorText, describe
from swimnomad.features.apps.sim.turns import (
    ExceptionLogged,
    Exit,
    Fail,
    Log,
    Note,
    TaskAwaited,
    TaskCrashed,
)
from swimnomad.products.program import Program
from swimnomad.protocol.cluster_events import Life
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.facts.events import AppLogged, CheckDecided, ProgramExited, ProgramFinished
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.user_errors import AppError, AppFailed
from swimnomad.scenario.results.user_failures import app_check
from swimnomad.sim.host import Host, core_seed
from swimnomad.sim.traffic import Traffic
from swimnomad.sim.world import World
lazy from swimnomad.features.apps.processes.client_host import ClientHost


class AppOutputs(NamedTuple):
    """What receives the output of the user's code, besides the run's events."""

    traffic: Traffic
    """Counts what its own sockets send to other nodes."""
    logs: NodeLogs | None
    on_effect: Callable[[float, str, Value], None] | None
    """Called with the time, the node and each effect."""


class Processes:
    """The processes of some nodes. `program_of` returns a node's program for its next start.

    Attributes:
        addresses: The IP address to which each node's name resolves.
    """

    def __init__(
        self,
        world: World,
        app: Application,
        program_of: Callable[[str], Program],
        stream: EventStream,
        outputs: AppOutputs,
    ) -> None:
        self.world, self.app = world, app
        self.addresses: Mapping[str, str] = {}
        self._program_of = program_of
        self._stream, self._facts = stream, stream.facts
        self._traffic, self._logs, self._on_effect = outputs
        self._nodes: dict[str, TurnScheduler] = {}
        self._starts: Counter[str] = Counter()
        self._wiped: set[str] = set()
        """The nodes whose next start has an empty data directory."""
        self._interfaces: dict[str, Interface] = {}
        stream.emit(AppSimulated(world.now))
        self.connect_client()

    def connect_client(self) -> None:
        """Put the application's outside client on the network, if it has one."""
        if self.app.client is not None:
            ClientHost(self, self.app.client, partial(self._attach, traffic=Traffic()))

    def tcp_addresses(self, name: str) -> list[Address]:
        """Return the addresses on which a node accepts connections."""
        listeners = self._interface_of(self.world.hosts[name]).listeners
        return [binding.address for binding in listeners if binding.transport == "tcp"]

    def add_hosts(self, regions: Iterable[tuple[str, str]]) -> None:
        """Create the hosts of nodes, so that their names resolve before they start."""
        for name, region in regions:
            if name not in self.world.hosts:
                self._interface_of(self.world.add_host(name, region))

    def is_busy(self, name: str) -> bool:
        """Return whether a node is computing."""
        return name in self._nodes and self._nodes[name].is_busy

    def wipe(self, name: str) -> None:
        """Give the next process of a node an empty data directory."""
        self._wiped.add(name)

    def spawn(self, name: str) -> None:
        """Start a process on a node's host."""
        if name in self._nodes:  # It has ignored a leave.
            self.kill(name)
        interface, nodes = self._interface_of(self.world.hosts[name]), self._facts.nodes
        non_members = {*nodes.tools, *nodes.clients}
        start = NodeStart(
            name=name,
            seed=core_seed(self.world.seed, name, self._starts[name]),
            program_of=self._program_of,
            addresses=self.addresses,
            running=[other for other in self.addresses if self._is_running(other)],
            members=[other for other in self.addresses if other not in non_members],
            keeps_data=name not in self._wiped,
        )
        self._starts[name] += 1
        self._wiped.discard(name)
        self._nodes[name] = node = TurnScheduler(self, interface, self.app.process(start))
        self._before_first_turn(node, start)
        node.take_turn()

    def _is_running(self, name: str) -> bool:
        return name in self._nodes or (
            name in self.world.hosts and self.world.hosts[name].is_running
        )

    def _before_first_turn(self, node: TurnScheduler, start: NodeStart) -> None:
        """Prepare whatever observes a new process."""

    def kill(self, name: str) -> None:
        if name in self._nodes:  # Its files already have what it did in its last turn.
            self._nodes[name].finish_turn()
        if (node := self._nodes.pop(name, None)) is None:
            return
        node.kill()
        for event in self._facts.of(Applications).abandoned_tasks(self.world.now, name):
            self._stream.emit(event)  # They might have been awaited.
        self._after_kill(node)
        node.host.feed()
        node.on_exit()

    def _after_kill(self, node: TurnScheduler) -> None:
        """End whatever belongs to a process that is gone."""

    def leave(self, name: str, done: Callable[[], None]) -> None:
        node = self._nodes[name]
        node.on_exit, node.must_leave = done, True
        node.schedule()

    def pause(self, name: str) -> None:
        node = self._nodes[name]
        node.finish_turn()  # A paused member takes no commands.
        node.is_paused = True

    def resume(self, name: str) -> None:
        if node := self._nodes.get(name):
            node.is_paused = False
            node.schedule()

    def note_address(self, host: Host) -> None:
        """Let the name of a node resolve to its current address."""
        self.addresses = {**self.addresses, host.name: host.address.host}

    def _interface_of(self, host: Host) -> Interface:
        if (address := host.address.host) not in self._interfaces:
            self._attach(host, self._traffic)
            self.note_address(host)
        return self._interfaces[address]

    def _attach(self, host: Host, traffic: Traffic) -> Interface:
        interface = Interface(self.world, host, self._interfaces, traffic)
        self._interfaces[host.address.host] = interface
        return interface

    def execute(self, name: str, effect: Value) -> None:
        """Execute an effect of a node's process."""
        facts, emit, now = self._facts, self._stream.emit, self.world.now
        if self._on_effect is not None:
            self._on_effect(now, name, effect)
        match effect:
            case SocketEffect():
                self._nodes[name].interface.execute(effect)
            case Note(text):
                emit(AppNoted(now, text))
            case Log(level, logger, text):
                self._read_output(name, text)
                for line in redact(text, of_program=True).splitlines():
                    emit(AppLogged(now, name, level, f"{logger}: {line}", line))
                    if self._logs is not None:
                        self._logs.note_app(name, level, f"{logger}: {line}")
            case Fail(error, ago, is_fatal, is_new):
                if is_new:
                    self._fail(self._error_at(name, describe(error), ago), error)
                if is_fatal:
                    self._exit(name, "killed")
            case ExceptionLogged(text):
                emit(AppErrorLogged(now, self._error_at(name, text) if text else None))
            case TaskCrashed(number, text):
                emit(AppTaskChanged(now, name, number, self._error_at(name, text)))
            case TaskAwaited(number):
                emit(AppTaskChanged(now, name, number, None))
            case Exit() if delay := self._program_of(name).restart_after:
                if facts.nodes.processes[name] in ("running", "paused"):
                    emit(ProgramExited(now, name, delay))
                self.kill(name)
            case Exit():
                if facts.nodes.processes[name] == "running":  # No step has cut its work short.
                    self._finish(name)
                self._exit(name, "left")
            case _:
                self._execute_for_member(name, effect)

    def _read_output(self, name: str, text: str) -> None:
        """Take what a process has printed or logged, before its secrets are masked."""

    def _execute_for_member(self, name: str, effect: Value) -> None:
        raise AssertionError(f"{name} has no member that could execute {effect!r}")

    def _finish(self, name: str) -> None:
        """Report that a process has ended by itself, with the tasks that nothing has awaited."""
        self._stream.emit(ProgramFinished(self.world.now, name))
        for (node, number), crashed in list(self._facts.of(Applications).crashed_tasks.items()):
            if node == name:
                self._stream.emit(AppTaskChanged(self.world.now, name, number, None))
                self._fail(never_awaited(crashed), None)

    def _error_at(self, name: str, text: ErrorText, ago: float = 0.0) -> AppError:
        time = round(max(self.world.now - ago, 0.0), 6)
        return AppError(name, time, text.headline, text.origin, text.traceback)

    def _fail(self, failure: AppError, cause: BaseException | None) -> None:
        self._stream.emit(AppFailed(self.world.now, failure, cause))
        self.execute(failure.node, Log("ERROR", "app", failure.traceback))
        self._stream.emit(CheckDecided(self.world.now, app_check(failure, self.world.seed)))

    def _exit(self, name: str, life: Life) -> None:
        if self._facts.nodes.processes[name] == "running":
            self._stream.set_life(self.world.now, name, life)
        self.kill(name)


class HasProcesses(Protocol):
    """A simulated backend with the user's code. Set `app` before `open` if it outlives the run."""

    app: Application | None

    @property
    def processes(self) -> Processes: ...
