"""A simulated cluster whose nodes run the application, which starts and stops their members."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.features.apps.processes.application import Application, NodeStart
from swimnomad.features.apps.processes.hosting import AppOutputs, Processes
from swimnomad.features.apps.processes.program_members import MemberReader
from swimnomad.features.apps.processes.turns import TurnScheduler
from swimnomad.features.apps.processes.views import AppViews
from swimnomad.features.apps.sim.function.session import Bind
from swimnomad.features.apps.sim.member_list import MembersListed
from swimnomad.features.apps.sim.turns import (
    Fail,
)
from swimnomad.live.embed.session import MemberSession
from swimnomad.products.program import Program
from swimnomad.protocol.cluster_events import ViewChanged
from swimnomad.protocol.cluster_views import MemberEntry
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import PingCompleted
from swimnomad.protocol.swim.inputs import Shutdown
from swimnomad.scenario.facts.lists import AddressesTracked, ListsDescribed
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.cluster import CoreFactory, NodeSpec, SimCluster
from swimnomad.sim.host import Host
from swimnomad.sim.world import World


class AppCluster(Processes, SimCluster):
    """A host has a core only while its process has a member.

    `names` maps member names to node names, and is updated when a member starts.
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
        SimCluster.__init__(self, world, make_core)
        Processes.__init__(self, world, app, program_of, stream, outputs)
        self._names = names
        self._readers: dict[str, MemberReader] = {}
        self._views = AppViews(stream)
        self.app_lists = self._views.lists
        stream.emit(ListsDescribed(world.now, has_membership=app.has_members))

    def start(self, spec: NodeSpec, join: Sequence[str] = ()) -> None:
        self.add_hosts([(spec.name, spec.region)])
        self.specs[spec.name] = spec
        self._boot(spec.name, ())

    def restart(
        self, name: str, *, same_data: bool, new_address: bool, join: Sequence[str]
    ) -> None:
        if not same_data:
            self.wipe(name)
        super().restart(name, same_data=same_data, new_address=new_address, join=join)

    def pause(self, name: str) -> None:
        Processes.pause(self, name)
        if self.core(name):
            SimCluster.pause(self, name)

    def resume(self, name: str) -> None:
        SimCluster.resume(self, name)
        Processes.resume(self, name)

    def note_address(self, host: Host) -> None:
        super().note_address(host)
        self._views.nodes |= {host.address.host: host.name, host.name: host.name}

    def _boot(self, name: str, join: tuple[str, ...]) -> None:
        self.spawn(name)

    def _before_first_turn(self, node: TurnScheduler, start: NodeStart) -> None:
        name, program = start.name, self._program_of(start.name)
        if self.app.has_members:
            self._views.lists[name] = {}
        if self.app.has_members or program.command:
            self._stream.emit(ListsDescribed(self.world.now, keep_dead=False))
            # Its lists need not have addresses, so none of them counts as outdated.
            self._stream.emit(AddressesTracked(self.world.now, name, is_tracked=False))
        if program.command and not program.test:
            self._readers[name] = MemberReader(
                self.world.schedule,
                node,
                program,
                start.placeholders(),
                partial(self._on_list, name),
                lambda error: self.execute(name, Fail(error)),
            )

    def _after_kill(self, node: TurnScheduler) -> None:
        self._views.lists.pop(name := node.host.name, None)
        if name in self._cores:
            self._forget_core(name)
            node.host.kill()

    def _read_output(self, name: str, text: str) -> None:
        if name in self._readers:
            self._readers[name].read_output(text)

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

    def _execute_for_member(self, name: str, effect: Value) -> None:
        facts, emit, now = self._facts, self._stream.emit, self.world.now
        match effect:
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
