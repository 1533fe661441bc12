"""A simulated cluster whose nodes run the application, which starts and stops their members."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.base.redaction import redact
from swimnomad.clusters.events import Life, ViewChanged
from swimnomad.errors import UsageError
from swimnomad.live.embed.session import MemberSession
from swimnomad.live.embed.thread import simulated
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import PingCompleted
from swimnomad.protocol.swim.inputs import Shutdown
from swimnomad.scenario.backends.sim.app_views import AppViews
from swimnomad.scenario.backends.sim.application import Application
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.runtime.app_failures import app_check, app_error
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.observer import AppLogged, CheckDecided
from swimnomad.sim.app.member_list import MembersListed
from swimnomad.sim.app.net.messages import PacketArrived, SocketEffect, SocketInput
from swimnomad.sim.app.net.ports import Interface
from swimnomad.sim.app.output import Log
from swimnomad.sim.app.process import AppProcess, Exit, Fail, Turn
from swimnomad.sim.app.session import Bind
from swimnomad.sim.cluster import CoreFactory, NodeSpec, SimCluster
from swimnomad.sim.host import Host, core_seed
from swimnomad.sim.world import World

INPUTS_MAX = 4096
"""Number of inputs waiting for a paused process from which UDP packets are dropped."""
WAKE_DELAY = 1e-6
"""Seconds until a task runs that a test has woken, which orders it after the test's steps."""


class AppCluster(SimCluster):
    """Executes the effects of the processes. A host has a core only while its process has a member.

    `names` maps member names to node names, and is updated when a member starts.
    """

    def __init__(
        self,
        world: World,
        make_core: CoreFactory,
        app: Application,
        facts: Facts,
        names: dict[str, str],
        logs: NodeLogs | None,
    ) -> None:
        super().__init__(world, make_core)
        self.app = app
        self._facts, self._names, self._logs = facts, names, logs
        self._nodes: dict[str, _TurnScheduler] = {}
        self._starts: Counter[str] = Counter()
        self._interfaces: dict[str, Interface] = {}
        self._views = AppViews(facts)
        self.app_lists = self._views.lists

    def add_hosts(self, regions: Iterable[tuple[str, str]]) -> None:
        """Create the hosts of nodes, so that their names resolve before they start."""
        for name, region in regions:
            if name not in self.world.hosts:
                self._interface_of(self.world.add_host(name, region))

    def start(self, spec: NodeSpec, join: Sequence[str] = (), copy_of: str = "") -> None:
        self.add_hosts([(spec.name, spec.region)])
        self.specs[spec.name] = spec
        self._boot(spec.name, ())

    def kill(self, name: str) -> None:
        node = self._nodes.pop(name)
        node.is_dead = True
        node.interface.close_all(is_reset=True)
        node.host.clock_changed = None
        self._views.lists.pop(name, None)
        if self._cores.pop(name, None):
            node.host.kill()
        node.host.feed()
        node.on_exit()

    def leave(self, name: str, done: Callable[[], None]) -> None:
        node = self._nodes[name]
        node.on_exit, node.must_cancel = done, True
        node.schedule()

    def pause(self, name: str) -> None:
        self._nodes[name].is_paused = True
        if self.core(name):
            super().pause(name)

    def resume(self, name: str) -> None:
        super().resume(name)
        self._nodes[name].is_paused = False
        self._nodes[name].schedule()

    def _boot(self, name: str, join: tuple[str, ...]) -> None:
        if name in self._nodes:  # It has ignored a leave.
            self.kill(name)
        process = self.app.process(name, core_seed(self.world.seed, name, self._starts[name]))
        self._starts[name] += 1
        if self.app.has_members:
            self._views.lists[name] = {}
            self._facts.wrong_addresses.pop(name, None)  # Its lists need not have addresses.
        interface = self._interface_of(self.host(name))
        self._nodes[name] = node = _TurnScheduler(self, interface, process)
        node.take_turn()

    def _interface_of(self, host: Host) -> Interface:
        address, traffic = host.address.host, self._facts.app_traffic
        if address not in self._interfaces:
            self._interfaces[address] = Interface(self.world, host, self._interfaces, traffic)
            self._views.nodes |= {address: host.name, host.name: host.name}
        return self._interfaces[address]

    def _on_event(self, now: float, node: str, event: Event) -> None:
        if type(event) is PingCompleted:  # The only event of an idle member, which ignores it.
            return
        super()._on_event(now, node, event)
        self._nodes[node].events.append(event)
        if len(self._nodes[node].events) == 1:
            self._nodes[node].schedule()

    def execute(self, name: str, effect: Value) -> None:
        """Execute an effect of a node's process."""
        facts, now = self._facts, self.world.now
        match effect:
            case SocketEffect():
                self._nodes[name].interface.execute(effect)
            case MembersListed(statuses):
                try:
                    self._views.update(now, name, statuses)
                except UsageError as invalid:
                    self.execute(name, Fail(invalid))
            case Bind(session):
                facts.has_app_joined = True
                self._bind(name, session)
            case Shutdown():
                self.host(name).stop()
                del self._cores[name]
                self._nodes[name].events.clear()
                loses_list = facts.lives[name] == "running" and not self.app.has_members
                for peer in list(facts.views[name]) if loses_list else ():
                    facts.saw(now, name, peer, "none")
                    facts.observer(ViewChanged(now, name, peer, "none"))
            case Log(level, logger, text):
                for line in redact(text).splitlines():
                    facts.observer(AppLogged(now, name, level, f"{logger}: {line}"))
                    if self._logs is not None:
                        self._logs.note_app(name, level, f"{logger}: {line}")
            case Fail(error, ago, is_fatal):
                failure = app_error(name, max(now - ago, 0.0), error)
                facts.app_errors[failure] = error
                self.execute(name, Log("ERROR", "app", failure.traceback))
                facts.observer(CheckDecided(now, app_check(failure, self.world.seed)))
                if is_fatal:
                    self._exit(name, "killed")
            case Exit():
                self._nodes[name].interface.close_all(is_reset=False)
                self._exit(name, "left")
            case _:
                self.host(name).give(effect)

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
        if self._facts.lives[name] == "running":
            self._facts.set_lives(self.world.now, {name: life})
        self.kill(name)


class _TurnScheduler:
    """Schedules the turns of a process. Turns that it has already taken are replayed."""

    def __init__(self, cluster: AppCluster, interface: Interface, process: AppProcess) -> None:
        self.interface, self.host = interface, interface.host
        self._inputs: list[SocketInput] = []
        self.events: list[Event] = []
        self.is_paused = self.is_dead = self.must_cancel = False
        self.on_exit: Callable[[], None] = lambda: None
        self._cluster, self._process = cluster, process
        self._last = Turn(0.0)
        self._turns = self._timer = 0
        self._armed = math.inf
        """The simulated time for which the timer is set."""
        self.host.clock_changed, process.wake = self.schedule, self._wake
        interface.deliver = self._deliver

    def schedule(self) -> None:
        """Arrange the next turn. Most turns leave the timer as it was."""
        schedule, due = self._cluster.world.schedule, self._last.deadline
        if self.events or self._inputs or self.must_cancel:
            schedule.at(schedule.now, self._when_scheduled, self._turns, 0.0)
        if (time := self.host.world_time(due)) != self._armed:
            self._timer, self._armed = self._timer + 1, time
            if time < math.inf:
                schedule.at(time, self._on_timer, self._timer, due)

    def _deliver(self, incoming: SocketInput) -> None:
        if len(self._inputs) < INPUTS_MAX or not isinstance(incoming, PacketArrived):
            self._inputs.append(incoming)
        if len(self._inputs) == 1:
            self.schedule()

    def _wake(self) -> None:
        if simulated.process is not self._process:
            self._last.deadline = min(self._last.deadline, self.host.clock_time + WAKE_DELAY)
            self.schedule()

    def _on_timer(self, timer: int, due: float) -> None:
        if timer == self._timer:
            self._armed = math.inf
            self._when_scheduled(self._turns, due)

    def _when_scheduled(self, turn: int, due: float) -> None:
        # With a member, starvation delays that instead.
        if self.host.core is None and self.host.is_starved:
            self.host.do_in_time(partial(self._fire, turn, due))
        else:
            self._fire(turn, due)

    def _fire(self, turn: int, due: float) -> None:
        if turn == self._turns and not (self.is_paused or self.is_dead):
            self.take_turn(due)

    def take_turn(self, not_before: float = 0.0) -> None:
        cluster, process, app = self._cluster, self._process, self._cluster.app
        now = max(self.host.clock_time, not_before)
        events, cancel, self.events, self.must_cancel = self.events, self.must_cancel, [], False
        inputs, self._inputs = self._inputs, []
        if self._turns < len(process.turns):
            turn = process.turns[self._turns]
            assert abs(turn.time - now) < WAKE_DELAY, "the replay differs from the run"
        elif app.has_hung:  # The run has failed, and each other node might hang for as long.
            return
        else:
            turn = process.take_turn(now, events, inputs, cluster.world.hosts, cancel=cancel)
            app.has_hung = process.has_hung
            if app.conditions:
                turn.effects[:0] = app.check_conditions()
            if app.is_recorded:
                process.turns.append(turn)
        self._turns, self._last = self._turns + 1, turn
        for effect in turn.effects:
            if not self.is_dead:
                cluster.execute(self.host.name, effect)
        self.schedule()
