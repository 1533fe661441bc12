"""Injects faults into a cluster that is already running, and undoes them."""

from __future__ import annotations

import logging
import secrets
import shlex
import time  # noqa: TID251 - real agents run in real time
from abc import abstractmethod
from collections.abc import Awaitable, Sequence
from contextlib import nullcontext

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import LinkFault, partition_faults
from swimnomad.base.prose import abbreviated, some_names
from swimnomad.clusters.events import IsolationChanged, StepDone
from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.live.cluster.local import Condition
from swimnomad.live.cluster.registry import ClusterRefusal
from swimnomad.live.runtime.nurseries import run_shielded
from swimnomad.scenario.backends.attach.ledger import KilledNode, Ledger
from swimnomad.scenario.backends.attach.node import AttachedNode
from swimnomad.scenario.backends.attach.observed import ObservedFleet
from swimnomad.scenario.backends.attach.writes import remove_written
from swimnomad.scenario.spec.capabilities import ATTACHED
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster
from swimnomad.scenario.steps.links import PartitionStep

START_TIME = 60.0
"""Seconds to wait for a restarted node to respond."""
_CONDITION_AFTER: dict[str, Condition] = {"pause": "paused", "kill": "stopped", "leave": "stopped"}

logger = logging.getLogger(__name__)


class AttachedFleet(ObservedFleet):
    """A running cluster, with the faults that were injected into it.

    Attributes:
        keeps_faults: Whether `down` leaves the faults in place.
    """

    backend = ATTACHED

    def __init__(self) -> None:
        super().__init__()
        self.ledger = Ledger(None, [])
        self.keeps_faults = False
        self._is_up = False
        """Whether a scenario is running."""
        self._clients: dict[str, AttachedNode] = {}
        """The Nomad clients that take part in that scenario."""
        self._change_lock = trio.Lock()
        """Serializes changes, so that `restore` waits for one that is in progress."""

    # --- what differs between processes and containers --------------------------------------------

    @abstractmethod
    async def _control(self, verb: str, node: AttachedNode) -> None:
        """Do one of `kill`, `leave`, `start`, `pause` and `resume` to a node."""

    @abstractmethod
    def _agent_part(self, fault: LinkFault) -> LinkFault | None:
        """Return the part of a fault that swimnomad's agent must inject itself."""

    async def _update_firewalls(self, *, is_forced: bool = False) -> None:
        """Update the firewalls from the ledger; if `is_forced`, also those that seem current."""

    @abstractmethod
    async def refusals(self) -> dict[str, str]:
        """Return why the cluster cannot take some faults; see `AttachedCluster.refusals`."""

    async def check_unused(self) -> None:
        """Raise `ClusterRefusal` if a run of another user is active."""

    def _as_killed(self, node: AttachedNode) -> KilledNode:
        return KilledNode()

    # --- faults -----------------------------------------------------------------------------------

    async def kill(self, name: str) -> None:
        await self._change("kill", name)

    async def leave(self, name: str) -> None:
        await self._change("leave", name)

    async def pause(self, name: str) -> None:
        await self._change("pause", name)

    async def resume(self, name: str) -> None:
        await self._change("resume", name)

    async def start(
        self, name: str, settings: NodeSettings | None = None, *, wipe: bool = False
    ) -> None:
        """Restart a stopped node with its data, and wait until it responds."""
        assert not wipe, "the loader must reject this"
        node = self.all_nodes[name]
        await self._change("start", name)
        await self._wait_ready(node)
        await self._set_agent_faults(name, self.ledger.read().links.get(name, {}))

    async def prepare_start(self, names: Sequence[str]) -> None:
        """Find out what `start` needs to know, or raise if these nodes cannot be started."""
        await self.examine()

    async def _wait_ready(self, node: AttachedNode) -> None:
        if not node.is_client and not node.problem:
            await node.wait_ready(START_TIME)

    async def _change(self, verb: str, name: str) -> None:
        """Change the state of a node's process, and keep the ledger up to date."""
        node = self.all_nodes[name]
        # `restore` must not overlook a change in progress. A run's own cluster is just removed.
        is_guarded = self.backend == ATTACHED
        async with self._change_lock if is_guarded else nullcontext():
            with self.ledger.edit() as faults:
                if verb == "pause":
                    faults.paused.add(name)
                elif verb in ("kill", "leave"):
                    faults.killed[name] = self._as_killed(node)
                    if self._is_up:  # The runner installs them again after a restart.
                        faults.links.pop(name, None)
            with trio.CancelScope(shield=is_guarded or verb != "leave"):
                await self._control(verb, node)
                node.condition = _CONDITION_AFTER.get(verb, "running")
                with self.ledger.edit() as faults:
                    if verb != "pause":
                        faults.paused.discard(name)
                    if verb == "start":
                        faults.killed.pop(name, None)
                if verb == "start":
                    await self._update_firewalls()

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Add a fault to a node's links. If the node is stopped, it applies after its restart."""
        with self.ledger.edit() as faults:
            faults.links.setdefault(name, {})[fault_name] = fault
        await self._update_firewalls()
        await self._set_agent_faults(name, {fault_name: fault})

    async def partition(self, side: Sequence[str], others: Sequence[str]) -> None:
        """Partition nodes outside a scenario, or raise `ClusterRefusal`."""
        await self.examine()
        if why := (await self.refusals()).get("links"):
            raise ClusterRefusal(f"cannot partition {self.title}: {why}")
        name = f"partition-{secrets.token_hex(2)}"
        text = PartitionStep(tuple(side)).text(abbreviated(side))
        members = [one for one in side if one in self.nodes]
        self.ledger.note(StepDone(0.0, name, "partition", text, members, None))
        smaller = min(members, [one for one in others if one in self.nodes], key=len)
        self.ledger.note(IsolationChanged(0.0, {*self.ledger.read().isolated, *smaller}))
        hosts = [
            {one: host for one in names if (host := self.all_nodes[one].host)}
            for names in (side, others)
        ]
        for node, fault in partition_faults(*hosts).items() if all(hosts) else ():
            await self.set_fault(node, name, fault)

    async def _set_agent_faults(self, name: str, faults: dict[str, LinkFault]) -> None:
        for fault_name, fault in faults.items():
            if (part := self._agent_part(fault)) and self._can_ask_agent(name):
                await self._api.set_fault(self.http_url(name), fault_name, part)

    def _can_ask_agent(self, name: str) -> bool:
        """Return whether an agent can take a request. During a run, a paused one is starved."""
        usable = ("running", "paused") if self._is_up else ("running",)
        node = self.nodes.get(name) or self._clients.get(name)
        return node is not None and node.condition in usable

    async def clear_fault(self, name: str, fault_name: str) -> None:
        await self._clear_agent_fault(name, fault_name)
        with self.ledger.edit() as faults:
            faults.links.get(name, {}).pop(fault_name, None)
        await self._update_firewalls()

    async def _clear_agent_fault(self, name: str, fault_name: str) -> None:
        fault = self.ledger.read().links.get(name, {}).get(fault_name)
        if fault and self._agent_part(fault) and self._can_ask_agent(name):
            await self._api.clear_fault(self.http_url(name), fault_name)

    async def other_faults(self) -> dict[str, dict[str, LinkFault]]:
        """Return the faults that were set through the agents' own API, by node and name."""
        ours, found = self.ledger.read().links, {}
        for name, node in self.nodes.items():
            faults = await node.shim_faults(self.http_url(name)) or {}
            found[name] = {key: one for key, one in faults.items() if key not in ours.get(name, ())}
        return {name: faults for name, faults in found.items() if faults}

    def active_faults(self) -> list[str]:
        """Describe the faults that we have injected and not undone."""
        faults = self.ledger.read()
        texts = [step.text for step in faults.steps.values()]
        if not texts and (names := [name for name, its in faults.links.items() if its]):
            texts.append(f"degrade the links of {some_names(names)}")
        for node in self.all_nodes.values():
            if node.name in faults.killed and node.condition == "stopped":
                texts.append(f"kill {node.name}")
            elif node.name in faults.paused and node.condition == "paused":
                texts.append(f"pause {node.name}")
        return texts + [f"write data with the prefix {one}" for one in sorted(faults.written)]

    def check_no_faults(self) -> None:
        """Raise `ClusterRefusal` if an earlier command has left faults."""
        if faults := self.active_faults():
            raise ClusterRefusal(
                f"{self.title} has active faults ({', '.join(faults)}); {self.remedy}"
            )

    async def restore(self, *, is_thorough: bool = False) -> None:
        """Undo everything in the ledger. A failure, which is raised at the end, stops nothing else.

        Args:
            is_thorough: Whether to also remove link faults that are not in the ledger.
        """
        errors: list[str] = []

        async def attempt(work: Awaitable[object]) -> None:
            try:
                await work
            except SwimnomadError as error:
                errors.append(str(error))

        async with self._change_lock:
            await attempt(self.refresh())
        faults = self.ledger.read()
        had_faults = bool(faults.killed or faults.paused or any(faults.links.values()))
        for name, node in self.all_nodes.items():
            if name in faults.paused and node.condition == "paused":
                await attempt(self.resume(name))
            links = list(faults.links.get(name, ()))
            if node.is_client and links and await node.shim_faults(self.http_url(name)):
                self._clients[name] = node  # An earlier run has left them.
            for fault_name in links:
                await attempt(self._clear_agent_fault(name, fault_name))
        for name, others in (await self.other_faults() if is_thorough else {}).items():
            for fault_name in others:
                await attempt(self._api.clear_fault(self.http_url(name), fault_name))
        with self.ledger.edit() as emptied:  # If anything fails, `steps` still lists the faults.
            emptied.links = {}
        await attempt(self._update_firewalls(is_forced=is_thorough))
        for name, node in self.all_nodes.items():
            if name in faults.killed and node.condition == "stopped":
                await attempt(self.start(name))
        if errors:
            raise OperationError(
                f"could not undo all faults: {errors[0]}; {self.remedy}", may_have_happened=True
            )
        with self.ledger.edit() as faults:
            faults.killed, faults.paused = {}, set()
            faults.steps, faults.isolated = {}, []
        await self._remove_written(after_faults=had_faults)

    @property
    def remedy(self) -> str:
        """The advice for faults that are left."""
        return f"run `swimnomad cluster heal --attach {shlex.quote(self.target)}`"

    async def _remove_written(self, *, after_faults: bool = False) -> None:
        for prefix in sorted(self.ledger.read().written):
            try:
                await remove_written(self._running(), prefix, after_faults=after_faults)
            except OperationError as error:
                raise OperationError(f"{error}; {self.remedy}", may_have_happened=True) from None
            with self.ledger.edit() as faults:
                faults.written.discard(prefix)

    # --- the start and the end of a run -----------------------------------------------------------

    async def up(self, cluster: ScenarioCluster) -> None:
        """Check that the cluster is healthy. Nodes are not joined, since they may be kept apart."""
        self.check_no_faults()
        self._take_clients(cluster)
        if self._clients:
            logger.warning(
                "note: the clients %s take part too", abbreviated(list(self._clients), 50)
            )
        for name in self.nodes:
            self.follow_log(name, time.time())
        await self._wait_converged(may_join=False)
        self._is_up = True

    def _take_clients(self, cluster: ScenarioCluster) -> None:
        self._clients = {name: self.all_nodes[name] for name in cluster.client_places}

    async def down(self) -> None:
        """Undo all faults, even if cancelled. Otherwise also wait for the cluster to recover."""
        if not self._is_up:
            return
        self._is_up = False
        if self.keeps_faults:
            await run_shielded(self._remove_written)
            if faults := self.active_faults():
                logger.warning(
                    "kept the faults (%s); to undo them, %s", ", ".join(faults), self.remedy
                )
            return
        await run_shielded(self.restore)
        try:
            await self._wait_converged(may_join=True)
        except OperationError as error:
            logger.warning("warning: all faults are undone, but %s", error)
