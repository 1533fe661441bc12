"""Steps that start processes, with the same settings as before or with changed ones."""

from collections.abc import Iterator, Sequence
from typing import ClassVar, Literal, Protocol, runtime_checkable

import msgspec
from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.base.suggestions import choices
from swimnomad.errors import UsageError
from swimnomad.products.swimnomad_agent import SWIMNOMAD
from swimnomad.protocol.gossip_settings import expand_lifeguard
from swimnomad.scenario.facts.faults import RestartFinished
from swimnomad.scenario.facts.nodes import NodeMoving
from swimnomad.scenario.spec.capabilities import refusal, supports
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Settings, Target
from swimnomad.scenario.spec.settings import setting_texts
from swimnomad.scenario.spec.validate_cluster import (
    node_setting_problems,
    setting_name_problems,
    text_problems,
)
from swimnomad.scenario.spec.validate_names import node_name_problems
from swimnomad.scenario.steps.base.backend import Growth, ability
from swimnomad.scenario.steps.base.step import NodeStep
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.base.step_traits import Requirement
from swimnomad.scenario.steps.base.survey import Survey

LEAVE_POLL = 0.01
"""Seconds between two checks whether a leaving node has stopped."""


async def wait_until_stopped(run: StepContext, name: str) -> None:
    """Wait for as long as a background step is still making a node leave."""
    while name in run.facts.nodes.leaving:
        await run.backend.wait_until(run.backend.now + LEAVE_POLL)


@runtime_checkable
class Rewiring(Protocol):
    """A backend that can change the machines of stopped nodes."""

    def swap_addresses(self, one: str, other: str, *, renews_other: bool) -> None:
        """Give a node the address of another, which gets the former's or a new one."""
        ...

    def prepare_log(self, name: str, data: str) -> None:
        """Apply `older` or `empty-log`. With `same`, raise `UsageError` if the log is damaged."""
        ...


class BootStep(NodeStep, frozen=True, kw_only=True):
    """Base class for the steps that can change the settings of the nodes that they start."""

    overrides: Settings = msgspec.field(default_factory=dict)
    encrypt: bool | None = None

    @property
    def changes(self) -> dict[str, object]:
        """The settings that the step changes."""
        return {**({} if self.encrypt is None else {"encrypt": self.encrypt}), **self.overrides}

    def problems(self, survey: Survey, key: str) -> Problems:
        yield from setting_name_problems(survey.programs, self.changes, f"{key}.overrides")
        yield from node_setting_problems(
            survey.cluster, self.changes, f"{key}.overrides", survey.on
        )

    def requirements(self) -> Iterator[Requirement]:
        yield "growth"

    def applied(self, run: StepContext, settings: NodeSettings) -> NodeSettings:
        """Return a node's settings with the step's changes."""
        changes = expand_lifeguard(self.changes)
        key = run.settings.key_of(changes["encrypt"]) if "encrypt" in changes else settings.key
        return replace(settings, values={**settings.values, **changes}, key=key)

    def with_changes(self, others: Sequence[str]) -> str:
        """Return a phrase such as ` with empty data and probe_interval = 2s`, or nothing."""
        texts = setting_texts(SWIMNOMAD, self.changes)
        if isinstance(self.changes.get("encrypt"), str):
            texts["encrypt"] = "a given key"
        changes = [*others, *(f"{name} = {text}" for name, text in texts.items())]
        return f" with {listed(changes)}" if changes else ""


class StartStep(BootStep, frozen=True, tag="start"):
    """Boots new nodes in `region`, each of which joins up to three running nodes.

    It takes their names, or their number. With `join: false` they stay alone. On `sim`, a server
    with `copy-of: node-2` starts from a copy of that server's disk and node ID. In a cluster with
    clients that gossip, a node is a client unless it has `server: true` or matches
    `cluster.servers`. With `group`, the nodes belong to that entry of `cluster.groups`. `overrides`
    and `encrypt` work as in `restart`.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    NEEDS: ClassVar = Growth
    ENDED_BY: ClassVar[str] = "kill or leave"
    STARTS_NODES: ClassVar[bool] = True
    CHANGES_MEMBERS: ClassVar[bool] = True
    ADDS_NODES: ClassVar[bool] = True
    region: str = "global"
    join: bool = True
    copy_of: Target = ""
    server: bool = False
    group: str = ""

    def problems(self, survey: Survey, key: str) -> Problems:
        """Require new names, a known region, and a cluster that stays within its limits."""
        yield from super().problems(survey, key)
        if self.server and not survey.cluster.raft:
            yield Problem(f"{key}.server", "requires Raft; set cluster.raft: true")
        if self.copy_of and not supports(survey.on, Rewiring):
            yield Problem(f"{key}.copy-of", refusal(survey.on, Rewiring))
        if self.group and self.group not in (groups := survey.cluster.groups):
            names = choices(self.group, groups, "(the cluster has no groups)")
            yield Problem(f"{key}.group", f"unknown group {self.group!r}; expected one of {names}")
        elif self.group:
            survey.places.groups.update(dict.fromkeys(self.target, self.group))
        regions = survey.cluster.by_region
        if self.region not in regions:
            text = (
                f"unknown region {self.region!r}; expected one of {choices(self.region, regions)}"
            )
            yield Problem(f"{key}.region", text)
        regions_of_servers = (self.region for _ in self._servers(survey.cluster))
        if too_many := list(survey.limit_problems(key, len(self.target), regions_of_servers)):
            yield from too_many
            for known in (survey.names, survey.places):  # Later steps may refer to them.
                known.update(dict.fromkeys(self.target, self.region))
            return
        for name in self.target:
            yield from node_name_problems(survey.cluster, name, self.region, key, survey.on)
            if name in survey.places:
                text = f"node {name!r} already exists; use restart for a dead node"
                yield Problem(key, text)
            survey.names[name] = survey.places[name] = self.region
        survey.places.servers.update(self._servers(survey.cluster))

    def _servers(self, cluster: ScenarioCluster) -> Iterator[str]:
        """Yield the new nodes that run Raft."""
        if cluster.raft:
            yield from (name for name in self.target if self.server or cluster.is_server(name))

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        if self.copy_of and run.cluster.raft and self.copy_of not in run.facts.nodes.places.servers:
            raise UsageError(f"copy-of: expected the name of a server, got {self.copy_of!r}")
        for name in self.target:
            if name in run.facts.nodes.processes:
                raise UsageError(f"node {name} already exists; use restart for a dead node")
        run.check_limits(len(self.target), [self.region for _ in self._servers(run.cluster)])

        async def boot(name: str) -> None:
            first = run.cluster.node_settings(name, self.group)
            settings = self.applied(run, run.settings.for_new_node(first))
            if self.server:
                settings = replace(settings, is_server=True)
            await run.boot(name, settings, self.region, joins=self.join, copy_of=self.copy_of)

        await run.backend.for_each(boot, self.target)
        return self.target

    def text(self, who: str) -> str:
        copy = [f"a copy of {self.copy_of}'s disk"] if self.copy_of else []
        return f"start {who}{self.with_changes(copy)}"


class RestartStep(BootStep, frozen=True, tag="restart"):
    """Restarts dead nodes. A running or paused node is killed first.

    Globs and random picks select only dead nodes, unless some target then has no match.

    `data` is what the node has on its disk: `same` (default) or `empty`. On `sim`, a server has two
    more choices. With `data: empty-log`, it keeps its node ID. With `data: older`, its Raft log is
    as it was at its previous start.

    `address` is `same` (default) or `new`.

    `address-of` names a stopped node whose address this node takes, on `sim` only. The stopped node
    gets this node's address in exchange, or an unused one with `address: new`.

    `join: false` gives the node no join address. It may still find the members in its data.

    `label` moves the node to another cluster. Write `''` for no label.

    `program` switches the node to another program or version.

    `overrides` changes the node's settings, which then stay changed. On `live` and `compose`,
    settings are fixed.

    `encrypt` is short for the setting of that name in `overrides`. Consul and Nomad keep using a
    stored keyring, whatever their new key is. Any other node whose key changes loses its keyring.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    HITS_CLIENTS: ClassVar[bool] = True
    LIVES: ClassVar = ("killed", "left")
    STARTS_NODES: ClassVar[bool] = True
    data: Literal["same", "empty", "empty-log", "older"] = "same"
    address: Literal["same", "new"] = "same"
    join: bool = True
    label: str | None = None
    """The new label, empty for none; None keeps the current one."""
    program: str = ""
    """A built-in product or a name from `cluster.programs`; empty keeps the current one."""
    address_of: Target = ""

    @property
    def changes_settings(self) -> bool:
        return self.label is not None

    @property
    def new_program(self) -> str:
        return self.program

    @property
    def feature(self) -> str:
        return "apps" if self.program else ""

    @property
    def keeps_log(self) -> bool:
        """Whether a server restarts with a Raft log."""
        return self.data in ("same", "older")

    def problems(self, survey: Survey, key: str) -> Problems:
        yield from super().problems(survey, key)
        if any(self.requirements()) and not supports(survey.on, Growth):
            yield Problem(key, refusal(survey.on, Growth))
        changes_log = self.data in ("empty-log", "older")
        if changes_log or self.address_of:
            what = f"data: {self.data}" if changes_log else "address-of"
            if not supports(survey.on, Rewiring) or survey.cluster.runs_own_code:
                yield Problem(key, f"{what} is supported only on sim, without an app or a command")
            elif changes_log and not survey.cluster.raft:
                yield Problem(key, f"{what} requires Raft; set cluster.raft: true")
        yield from text_problems(self.label or "", f"{key}.label")
        if stopped := survey.stopped and survey.stopped & survey.matching(self.target):
            yield from survey.limit_problems(key, len(stopped), survey.server_regions(stopped))
            survey.stopped -= stopped

    def requirements(self) -> Iterator[Requirement]:
        if self.address == "new" or not self.join:
            yield "growth"

    def select(self, run: StepContext) -> tuple[str, ...]:
        try:
            names = super().select(run)
        except UsageError:
            names = run.choose(self.target, *self.LIVES, "running", "paused", has_clients=True)
        processes = run.facts.nodes.processes
        stopped = [name for name in names if processes[name] in self.LIVES]
        run.check_limits(len(stopped), run.facts.nodes.server_regions(stopped))
        return names

    async def act(self, run: StepContext, name: str, place: str) -> None:
        if name in run.facts.nodes.clients and self != RestartStep(self.target):
            raise UsageError(f"{name} is no member, and can only be restarted as it was")
        await wait_until_stopped(run, name)
        if (other := self.address_of) and (
            other == name
            or other in run.facts.nodes.leaving
            or run.facts.nodes.lives.get(other) not in self.LIVES
        ):
            raise UsageError(f"address-of: {other} must be another node, and stopped")
        if self.label is not None and self.keeps_log:
            run.check_relabel(name, self.label)
        if run.facts.nodes.processes[name] not in self.LIVES:
            run.set_life(name, "killed", place)
            await run.backend.kill(name)
        if name in run.facts.nodes.places.servers and isinstance(run.backend, Rewiring):
            run.backend.prepare_log(name, self.data)
        # A new process has no faults installed, and may have an address that the rules lack.
        run.lasting.forget(name)
        settings = replace(self.applied(run, run.settings[name]), joins=self.join)
        if self.label is not None:
            settings = replace(settings, label=self.label)
        if self.program:
            settings = replace(settings, program=run.cluster.program_named(self.program))
        run.note_settings(name, settings)
        seeds = run.seeds(name) if self.join else []
        for node in (name, other) if other else (name,) * (self.address == "new"):
            run.stream.emit(NodeMoving(run.backend.now, node, run.backend.host_of(node)))
        if other:
            ability(run.backend, Rewiring).swap_addresses(
                name, other, renews_other=self.address == "new"
            )
        is_reachable = self._is_reachable(run, name)
        run.set_life(name, "running")
        await run.backend.restart(
            name,
            settings,
            same_data=self.data != "empty",
            new_address=self.address == "new" and not other,
            join=seeds,
        )
        await run.limit_cpu(name)
        run.stream.emit(RestartFinished(run.backend.now, name, is_reachable))
        await run.lasting.install()

    def _is_reachable(self, run: StepContext, name: str) -> bool:
        """Return whether a node is certain to answer its peers' probes once it has restarted."""
        is_reconfigured = bool(self.changes or self.program) or self.label is not None
        may_lack_key = run.settings.key != run.cluster.key_of(True)  # The key has been rotated.
        has_moved = bool(run.facts.lists.wrong_addresses.get(name))
        return not (is_reconfigured or may_lack_key or has_moved or run.cluster.runs_own_code)

    def text(self, who: str) -> str:
        data = "an empty log" if self.data == "empty-log" else f"{self.data} data"
        changes = [data] if self.data != "same" else []
        address = f"the address of {self.address_of}" if self.address_of else "a new address"
        changes += [address] if self.address_of or self.address != "same" else []
        changes += [f"the program {self.program}"] if self.program else []
        if self.label is not None:
            changes.append(f"the label {self.label}" if self.label else "no label")
        return f"restart {who}{self.with_changes(changes)}"
