"""A simulated cluster whose nodes run the application, which starts and stops their members."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable

from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.base.redaction import redact
from swimnomad.clusters.events import Life, ViewChanged
from swimnomad.live.embed.session import MemberSession
from swimnomad.live.embed.thread import simulated
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import PingCompleted
from swimnomad.protocol.swim.inputs import Shutdown
from swimnomad.scenario.backends.sim.application import Application
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.runtime.app_failures import app_check, app_error
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.observer import AppLogged, CheckDecided
from swimnomad.sim.app.process import AppProcess, Exit, Fail, Log, Turn
from swimnomad.sim.app.session import Bind
from swimnomad.sim.cluster import CoreFactory, SimCluster
from swimnomad.sim.host import Host, core_seed
from swimnomad.sim.world import World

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

    def kill(self, name: str) -> None:
        node = self._nodes.pop(name)
        node.is_dead = True
        node.host.clock_changed = None
        if self._cores.pop(name, None):
            node.host.kill()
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
        self._nodes[name] = node = _TurnScheduler(self, self.host(name), process)
        node.take_turn()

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
            case Bind(session):
                self._bind(name, session)
            case Shutdown():
                self.host(name).stop()
                del self._cores[name]
                self._nodes[name].events.clear()
                for peer in list(facts.views[name]) if facts.lives[name] == "running" else ():
                    facts.saw(now, name, peer, "none")
                    facts.observer(ViewChanged(now, name, peer, "none"))
            case Log(level, logger, text):
                for line in redact(text).splitlines():
                    facts.observer(AppLogged(now, name, level, f"{logger}: {line}"))
                    if self._logs is not None:
                        self._logs.note_app(name, level, f"{logger}: {line}")
            case Fail(error, ago, is_fatal):
                failure = app_error(name, now - ago, error)
                facts.app_errors[failure] = error
                self.execute(name, Log("ERROR", "app", failure.traceback))
                facts.observer(CheckDecided(now, app_check(failure, self.world.seed)))
                if is_fatal:
                    self._exit(name, "killed")
            case Exit():
                self._exit(name, "left")
            case _:
                self.host(name).give(effect)

    def _bind(self, name: str, session: MemberSession) -> None:
        spec = replace(self.specs[name], serf=session.options.config, keys=session.options.keys)
        self.specs[name] = spec
        # A member of an earlier process, under another name, is no longer this node.
        for member in [member for member, node in self._names.items() if node == name]:
            del self._names[member]
        if self._names.get(spec.member_name) not in self._cores:
            self._names[spec.member_name] = name
        super()._boot(name, ())
        session.node = self._cores[name].serf

    def _exit(self, name: str, life: Life) -> None:
        if self._facts.lives[name] == "running":
            self._facts.set_lives(self.world.now, {name: life})
        self.kill(name)


class _TurnScheduler:
    """Schedules the turns of a process. Turns that it has already taken are replayed."""

    def __init__(self, cluster: AppCluster, host: Host, process: AppProcess) -> None:
        self.host = host
        self.events: list[Event] = []
        self.is_paused = self.is_dead = self.must_cancel = False
        self.on_exit: Callable[[], None] = lambda: None
        self._cluster, self._process = cluster, process
        self._last = Turn(0.0)
        self._turns = self._timer = 0
        host.clock_changed, process.wake = self.schedule, self._wake

    def schedule(self) -> None:
        """Set the timer for the next turn, which replaces any earlier one."""
        self._timer += 1
        world, due = self._cluster.world, self._last.deadline
        if self.events or self.must_cancel:
            world.schedule.at(world.now, self._fire, self._timer, 0.0)
        elif due < math.inf:
            world.schedule.at(self.host.world_time(due), self._fire, self._timer, due)

    def _wake(self) -> None:
        if simulated.process is not self._process:
            self._last.deadline = min(self._last.deadline, self.host.clock_time + WAKE_DELAY)
            self.schedule()

    def _fire(self, timer: int, due: float) -> None:
        if timer == self._timer and not (self.is_paused or self.is_dead):
            self.take_turn(due)

    def take_turn(self, not_before: float = 0.0) -> None:
        cluster, process, app = self._cluster, self._process, self._cluster.app
        now = max(self.host.clock_time, not_before)
        events, cancel, self.events, self.must_cancel = self.events, self.must_cancel, [], False
        if self._turns < len(process.turns):
            turn = process.turns[self._turns]
            assert abs(turn.time - now) < WAKE_DELAY, "the replay differs from the run"
        else:
            turn = process.take_turn(now, events, cluster.world.hosts, cancel=cancel)
            turn.effects[:0] = app.check_conditions()
            if app.is_recorded:
                process.turns.append(turn)
        self._turns, self._last = self._turns + 1, turn
        for effect in turn.effects:
            if not self.is_dead:
                cluster.execute(self.host.name, effect)
        self.schedule()
