"""The context in which steps run: the backend, the facts, and the scheduled actions."""

import random
from collections.abc import Container, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from typing import Any, Self

import msgspec

from swimnomad.base.names import OUTSIDE
from swimnomad.errors import UsageError
from swimnomad.protocol.cluster_events import Life
from swimnomad.scenario.facts.nodes import CpuLimited, LabelChanged, NodeAdded, NodesChosen
from swimnomad.scenario.facts.steps import NothingDone, RoundDone
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.spec.target_fields import target_lists
from swimnomad.scenario.spec.targets import is_random, of_step, raft_role, resolve
from swimnomad.scenario.steps.base.active_faults import LastingFaults, StepIdentity
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.base.backend import (
    AddressReuse,
    Backend,
    CpuLimits,
    Growth,
    LinkRules,
    ability,
)
lazy from swimnomad.scenario.spec.limits import exceeded_limit

ANY_LIFE: tuple[Life, ...] = ("running", "paused", "killed", "left")
JOIN_SEEDS_MAX = 3
JOIN_SECONDS = 1.0
"""The time after its start in which a node may not have joined yet. A node whose seeds are all like
that, as in a batch that restarts together, would learn of none of the others."""
"""Maximum number of running nodes that a started or restarted node joins."""
NONE_RUNNING = "no node of its target was running"
"""A reason for `StepContext.note_no_effect`."""


class _SettingsByNode(dict[str, NodeSettings]):
    def __init__(self, cluster: ScenarioCluster) -> None:
        self._cluster = cluster
        self.key = cluster.key_of(True)
        """The current gossip key, if the cluster is encrypted."""
        self.label_aliases: dict[str, str] = {}
        """The original label of each cluster that has changed its label without splitting."""

    def __missing__(self, name: str) -> NodeSettings:
        return self._cluster.node_settings(name)

    def key_of(self, value: object) -> bytes:
        """Return the key for a value of the setting `encrypt`. True means the current key."""
        return self.key if value is True else self._cluster.key_of(value)

    def for_new_node(self, settings: NodeSettings) -> NodeSettings:
        """Return the settings with the current key, if the cluster's key has been rotated."""
        is_rotated = self.key != self._cluster.key_of(True)
        return msgspec.structs.replace(settings, key=self.key) if is_rotated else settings


@dataclass(eq=False, repr=False)
class StepContext:
    """The interface through which a step accesses the cluster. Each execution has its own."""

    cluster: ScenarioCluster
    backend: Backend
    stream: EventStream
    agenda: Agenda
    rng: random.Random

    def __post_init__(self) -> None:
        self.facts = self.stream.facts
        self.upkeep = Agenda()
        """The actions that may recur forever, such as restarts, so that no run waits for them."""
        self.lasting = LastingFaults(self.cluster, self.backend, self.stream, self.agenda)
        """The active faults."""
        self.settings = _SettingsByNode(self.cluster)
        """The settings of each node's latest start."""
        self.step, self._step_id = StepIdentity(), ""

    def for_step(self, step: StepIdentity, step_id: str = "") -> Self:
        """Return the context of a step. With an ID, `of ID` selects the nodes that it chooses."""
        context = copy(self)
        context.step, context._step_id = step, step_id
        return context

    def note_hit(self, names: Sequence[str]) -> None:
        """Record the step's nodes early, since running checks may refer to them."""
        if self._step_id:
            self.stream.emit(NodesChosen(self.backend.now, self._step_id, tuple(names)))

    def note_round(self, *names: str) -> None:
        """Record that a step with a `round_noun` has done one round, to these nodes."""
        self.stream.emit(RoundDone(self.backend.now, self.step.title, names))

    def note_no_effect(self, reason: str) -> None:
        """Record that the step, or its current round or node, changes nothing."""
        self.stream.emit(NothingDone(self.backend.now, self.step.title, reason))

    def set_life(self, name: str, life: Life, place: str = "") -> None:
        """Emit the new state of a process. Do that first, since real nodes may react at once."""
        self.stream.set_life(self.backend.now, name, life, place)

    def note_settings(self, name: str, settings: NodeSettings) -> None:
        """Keep the settings with which a stopped node will start, and emit a change of its cluster.

        A new label does not separate a node from a cluster whose nodes all accept any label. The
        facts then know that label under the name of the cluster.
        """
        nodes, label, aliases = self.facts.nodes, settings.label, self.settings.label_aliases
        self.settings[name] = settings
        current = nodes.labels.get(name, "")
        if settings.values.get("accept_any_label") and label not in nodes.labels.values():
            peers = (self.settings[peer] for peer in nodes.running_with(name))
            if all(peer.values.get("accept_any_label") for peer in peers):
                aliases.setdefault(label, current)
        if (cluster := aliases.get(label, label)) != current:
            self.stream.emit(LabelChanged(self.backend.now, name, cluster))

    def choose(
        self,
        targets: Sequence[str],
        *lives: Life,
        among: Container[str] | None = None,
        has_clients: bool = False,
    ) -> tuple[str, ...]:
        """Return the selected nodes, which must be in one of the given states (default: any).

        With `among`, globs and random picks select only those nodes. Nomad's clients are
        included only if `has_clients`.

        Raises:
            UsageError: If a target matches no node, or a node in another state.
        """
        facts, lives = self.facts, lives or ANY_LIFE
        known = facts.nodes.processes if has_clients else facts.nodes.lives
        are_all_names = all(target in known and not is_random(target) for target in targets)
        eligible = [] if are_all_names else self._eligible(known, lives, among)
        names = resolve(targets, known, eligible, self.rng, facts.nodes.places)
        for name in names:
            if name in facts.nodes.successors and lives is not ANY_LIFE:
                raise UsageError(f"{name} has been replaced by {facts.nodes.successor(name)}")
            if known[name] not in lives:
                allowed = " or ".join(lives)
                raise UsageError(f"{name} is {known[name]}; it must be {allowed}")
        self.note_hit(names)
        return tuple(names)

    def _eligible(
        self, known: Mapping[str, Life], lives: Container[Life], among: Container[str] | None
    ) -> list[str]:
        """Return the nodes that a glob or a random pick may select."""
        nodes = self.facts.nodes
        eligible = [name for name, life in known.items() if life in lives]
        if nodes.successors:
            eligible = [name for name in eligible if name not in nodes.successors]
        if nodes.tools:
            eligible = [name for name in eligible if name not in nodes.tools]
        return eligible if among is None else [name for name in eligible if name in among]

    def draw(self, targets: Sequence[str], eligible: Sequence[str]) -> list[str]:
        """Resolve targets, limiting globs and random picks to the eligible nodes."""
        return resolve(
            targets, self.facts.nodes.processes, eligible, self.rng, self.facts.nodes.places
        )

    def draw_ends(self, targets: Sequence[str], eligible: Sequence[str]) -> list[str]:
        """Like `draw`, among `NodeTable.link_ends`. Only its name and `*` select the outside."""
        if not self.facts.nodes.has_outside:
            return self.draw(targets, eligible)
        nodes = [name for name in eligible if name != OUTSIDE]
        drawn = self.draw([target for target in targets if target != OUTSIDE], nodes)
        has_outside = OUTSIDE in targets or ("*" in targets and OUTSIDE in eligible)
        return [*drawn, OUTSIDE] if has_outside else drawn

    def seeds(self, name: str) -> list[str]:
        """Return the nodes that a booting node joins: the first few running in its cluster."""
        return self.facts.nodes.seeds_for(name, JOIN_SEEDS_MAX, self.backend.now - JOIN_SECONDS)

    def check_limits(self, added: int, server_regions: Sequence[str]) -> None:
        """Raise `UsageError` if further nodes would exceed a limit; see `exceeded_limit`."""
        nodes = self.facts.nodes
        live = len(nodes.with_life("running")) + len(nodes.with_life("paused"))
        live += sum(life in ("running", "paused") for life in self.facts.nodes.clients.values())
        regions = nodes.server_regions(filter(nodes.is_live, nodes.places.servers))
        regions += server_regions
        if text := exceeded_limit(self.cluster, self.backend.name, live + added, sorted(regions)):
            raise UsageError(text)

    async def boot(
        self,
        name: str,
        settings: NodeSettings,
        region: str,
        *,
        joins: bool = True,
        copy_of: str = "",
        replaces: str = "",
        takes_address: bool = False,
    ) -> None:
        """Start a new node. It takes the place of the node that it replaces, if any."""
        settings = msgspec.structs.replace(settings, joins=joins)
        await self.backend.prepare(name, settings)
        self.note_settings(name, settings)
        now, is_server = self.backend.now, settings.is_server
        self.stream.emit(NodeAdded(now, name, region, is_server, replaces, group=settings.group))
        if takes_address:
            ability(self.backend, AddressReuse).pass_address(replaces, name)
        seeds = self.seeds(name) if joins else []
        self.set_life(name, "running")
        if isinstance(self.backend, LinkRules) or not capabilities(self.backend.name).is_simulated:
            await self.lasting.install(starting=name)  # Otherwise its join could cross a partition.
        await ability(self.backend, Growth).start(name, settings, region, seeds, copy_of)
        await self.limit_cpu(name)
        await self.lasting.install()

    async def limit_cpu(self, name: str, share: float | None = None) -> None:
        """Limit a node's process to a fraction of a CPU; by default, to its group's limit."""
        if share is None:
            share = self.cluster.group_named(self.facts.nodes.places.groups.get(name, "")).cpu
        if share is not None:
            self.stream.emit(CpuLimited(self.backend.now, share))
            await ability(self.backend, CpuLimits).limit_cpu(name, share)

    async def settled[Args: msgspec.Struct](self, args: Args) -> Args:
        """Return the arguments with roles and `of STEP` replaced by nodes or zones.

        Raises:
            UsageError: If there is no leader, or the step acted on no node.
        """
        changes = {
            field: await self._settled(getattr(args, field))
            for field, targets in target_lists(args)
            if any(of_step(target) or raft_role(target) for target in targets)
        }
        return msgspec.structs.replace(args, **changes)

    async def _settled(self, value: Any) -> object:  # noqa: ANN401 - a field with targets
        if not isinstance(value, str) and isinstance(value[0], tuple):
            return tuple([await self._settled(targets) for targets in value])
        names: dict[str, None] = {}
        for target in (value,) if isinstance(value, str) else value:
            names.update(dict.fromkeys(await self._resolve_target(target, names)))
        return next(iter(names)) if isinstance(value, str) else tuple(names)

    async def wait_for_targets(self, args: msgspec.Struct) -> None:
        """Wait, if that can help, until the roles among some arguments select a node."""

    def check_join(self, names: Sequence[str]) -> None:
        """Raise `UsageError` if these nodes must not join each other."""

    def check_relabel(self, name: str, label: str) -> None:
        """Raise `UsageError` if a node must not take its data to the cluster with this label."""

    async def _resolve_target(self, target: str, taken: Container[str]) -> Sequence[str]:
        """Resolve `of STEP`; return any other target unchanged."""
        facts = self.facts
        if (step := of_step(target)) is not None:
            if not (names := facts.nodes.hit_by(step)):
                raise UsageError(f"{target}: no matching node at this point of the run")
            return names
        return (target,)
