"""A simulated cluster whose nodes run the application, which starts and stops their members."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.base.redaction import redact
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.features.apps.facts import (
    AppErrorLogged,
    Applications,
    AppNoted,
    AppSimulated,
    AppTaskChanged,
    never_awaited,
)
from swimnomad.features.apps.processes.application import Application, NodeStart
from swimnomad.features.apps.processes.program_members import MemberReader
from swimnomad.features.apps.processes.turns import TurnScheduler
from swimnomad.features.apps.processes.views import AppViews
from swimnomad.features.apps.sim.function.session import Bind
from swimnomad.features.apps.sim.member_list import MembersListed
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
from swimnomad.live.embed.session import MemberSession
from swimnomad.products.program import Program
from swimnomad.protocol.cluster_events import Life, ViewChanged
from swimnomad.protocol.cluster_views import MemberEntry
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import PingCompleted
from swimnomad.protocol.swim.inputs import Shutdown
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.facts.events import AppLogged, CheckDecided, ProgramExited, ProgramFinished
from swimnomad.scenario.facts.lists import AddressesTracked, ListsDescribed
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.user_errors import AppError, AppFailed
from swimnomad.scenario.results.user_failures import app_check
from swimnomad.sim.cluster import CoreFactory, NodeSpec, SimCluster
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


class AppCluster(SimCluster):
    """Executes the effects of the processes. A host has a core only while its process has a member.

    `names` maps member names to node names, and is updated when a member starts. `program_of`
    returns a node's program for its next start.
    """

    def __init__(
        self,
        world: World,
        make_core: CoreFactory,
        app: Application,
        program_of: Callable[[str], Program],
        stream: EventStream,
        names: dict[str, str],
        outputs: AppOutputs,
    ) -> None:
        super().__init__(world, make_core)
        self.app = app
        self.addresses: Mapping[str, str] = {}
        self._program_of = program_of
        self._stream, self._facts, self._names = stream, stream.facts, names
        self._traffic, self._logs, self._on_effect = outputs
        self._nodes: dict[str, TurnScheduler] = {}
        self._readers: dict[str, MemberReader] = {}
        self._starts: Counter[str] = Counter()
        self._wiped: set[str] = set()
        """The nodes whose next start has an empty data directory."""
        self._interfaces: dict[str, Interface] = {}
        self._views = AppViews(stream)
        self.app_lists = self._views.lists
        stream.emit(AppSimulated(world.now))
        stream.emit(ListsDescribed(world.now, has_membership=app.has_members))
        self.connect_client()

    def connect_client(self) -> None:
        """Put the application's outside client on the network, if it has one."""
        if self.app.client is not None:
            ClientHost(self, self.app.client, partial(self._attach, traffic=Traffic()))

    def tcp_addresses(self, name: str) -> list[Address]:
        """Return the addresses on which a node accepts connections."""
        listeners = self._interface_of(self.host(name)).listeners
        return [binding.address for binding in listeners if binding.transport == "tcp"]

    def add_hosts(self, regions: Iterable[tuple[str, str]]) -> None:
        """Create the hosts of nodes, so that their names resolve before they start."""
        for name, region in regions:
            if name not in self.world.hosts:
                self._interface_of(self.world.add_host(name, region))

    def is_busy(self, name: str) -> bool:
        """Return whether a node is computing."""
        return name in self._nodes and self._nodes[name].is_busy

    def start(self, spec: NodeSpec, join: Sequence[str] = ()) -> None:
        self.add_hosts([(spec.name, spec.region)])
        self.specs[spec.name] = spec
        self._boot(spec.name, ())

    def restart(
        self, name: str, *, same_data: bool, new_address: bool, join: Sequence[str]
    ) -> None:
        if not same_data:
            self._wiped.add(name)
        super().restart(name, same_data=same_data, new_address=new_address, join=join)

    def kill(self, name: str) -> None:
        if name in self._nodes:  # Its files already have what it did in its last turn.
            self._nodes[name].finish_turn()
        if (node := self._nodes.pop(name, None)) is None:
            return
        node.kill()
        for event in self._facts.of(Applications).abandoned_tasks(self.world.now, name):
            self._stream.emit(event)  # They might have been awaited.
        self._views.lists.pop(name, None)
        if name in self._cores:
            self._forget_core(name)
            node.host.kill()
        node.host.feed()
        node.on_exit()

    def leave(self, name: str, done: Callable[[], None]) -> None:
        node = self._nodes[name]
        node.on_exit, node.must_leave = done, True
        node.schedule()

    def pause(self, name: str) -> None:
        node = self._nodes[name]
        node.finish_turn()  # A paused member takes no commands.
        node.is_paused = True
        if self.core(name):
            super().pause(name)

    def resume(self, name: str) -> None:
        super().resume(name)
        if node := self._nodes.get(name):
            node.is_paused = False
            node.schedule()

    def _boot(self, name: str, join: tuple[str, ...]) -> None:
        if name in self._nodes:  # It has ignored a leave.
            self.kill(name)
        interface, program = self._interface_of(self.host(name)), self._program_of(name)
        start = NodeStart(
            name=name,
            seed=core_seed(self.world.seed, name, self._starts[name]),
            program_of=self._program_of,
            addresses=self.addresses,
            running=[other for other in self.addresses if other in self._nodes],
            keeps_data=name not in self._wiped,
        )
        self._starts[name] += 1
        self._wiped.discard(name)
        if self.app.has_members:
            self._views.lists[name] = {}
        if self.app.has_members or program.command:
            self._stream.emit(ListsDescribed(self.world.now, keep_dead=False))
            # Its lists need not have addresses, so none of them counts as outdated.
            self._stream.emit(AddressesTracked(self.world.now, name, is_tracked=False))
        self._nodes[name] = node = TurnScheduler(self, interface, self.app.process(start))
        if program.command and not program.test:
            self._readers[name] = MemberReader(
                self.world.schedule,
                node,
                program,
                start.placeholders(),
                partial(self._on_list, name),
                lambda error: self.execute(name, Fail(error)),
            )
        node.take_turn()

    def _interface_of(self, host: Host) -> Interface:
        if (address := host.address.host) not in self._interfaces:
            self._attach(host, self._traffic)
            self._views.nodes |= {address: host.name, host.name: host.name}
            self.addresses = {**self.addresses, host.name: address}
        return self._interfaces[address]

    def _attach(self, host: Host, traffic: Traffic) -> Interface:
        interface = Interface(self.world, host, self._interfaces, traffic)
        self._interfaces[host.address.host] = interface
        return interface

    def _on_list(self, name: str, entries: Iterable[MemberEntry]) -> None:
        self._note_membership()
        self._views.update(self.world.now, name, self._views.statuses_in(entries))

    def _note_membership(self) -> None:
        if not self._facts.lists.has_membership:
            self._stream.emit(ListsDescribed(self.world.now, has_membership=True))

    def _on_event(self, now: float, node: str, event: Event) -> None:
        if type(event) is PingCompleted:  # The only event of an idle member, which ignores it.
            return
        super()._on_event(now, node, event)
        self._nodes[node].events.append(event)
        if len(self._nodes[node].events) == 1:
            self._nodes[node].schedule()

    def execute(self, name: str, effect: Value) -> None:
        """Execute an effect of a node's process."""
        facts, emit, now = self._facts, self._stream.emit, self.world.now
        if self._on_effect is not None:
            self._on_effect(now, name, effect)
        match effect:
            case SocketEffect():
                self._nodes[name].interface.execute(effect)
            case MembersListed(statuses):
                try:
                    self._views.update(now, name, statuses)
                except UsageError as invalid:
                    self.execute(name, Fail(invalid))
            case Bind(session):
                self._note_membership()
                self._bind(name, session)
            case Shutdown():
                self.host(name).stop()
                self._forget_core(name)
                self._nodes[name].events.clear()
                loses_list = facts.nodes.lives[name] == "running" and not self.app.has_members
                for peer in list(facts.lists.views[name]) if loses_list else ():
                    emit(ViewChanged(now, name, peer, "none"))
            case Note(text):
                emit(AppNoted(now, text))
            case Log(level, logger, text):
                if name in self._readers:
                    self._readers[name].read_output(text)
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
                if facts.nodes.is_live(name):
                    emit(ProgramExited(now, name, delay))
                self.kill(name)
            case Exit():
                if facts.nodes.lives[name] == "running":  # No step has cut its work short.
                    self._finish(name)
                self._exit(name, "left")
            case _:
                self.host(name).give(effect)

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

    def _bind(self, name: str, session: MemberSession) -> None:
        spec = replace(self.specs[name], serf=session.options.config, keys=session.options.keys)
        self.specs[name] = spec
        # A member of an earlier process, under another name, is no longer this node.
        for member in [member for member, node in self._names.items() if node == name]:
            del self._names[member]
        if self._names.get(spec.member_name) not in self._cores and not self.app.has_members:
            self._names[spec.member_name] = name
        super()._boot(name, ())
        session.node = self._cores[name].serf

    def _exit(self, name: str, life: Life) -> None:
        if self._facts.nodes.lives[name] == "running":
            self._stream.set_life(self.world.now, name, life)
        self.kill(name)
