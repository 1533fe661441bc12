"""Injects faults into a running cluster, keeps them in its ledger, and undoes them."""

import logging
import secrets
import shlex
from collections import defaultdict
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, nullcontext

import trio

from swimnomad.base.faults import LinkFault, partition_faults
from swimnomad.base.names import OUTSIDE, OUTSIDE_HOST
from swimnomad.base.prose import abbreviated, listed, some_names
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.growth import Growth
from swimnomad.clusters.ledger import InjectedFaults, KilledNode
from swimnomad.clusters.places.place import ControlledPlace, LinkFaults, running
from swimnomad.clusters.waiting import counting_down
from swimnomad.clusters.written_data import remove_written
from swimnomad.errors import ClusterRefusal, OperationError, SwimnomadError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.protocol.cluster_events import StepDone

logger = logging.getLogger(__name__)


class Faults:
    """The faults of the cluster in a place. Methods raise `OperationError` if they fail.

    Args:
        place: The place.
        is_temporary: Whether the cluster is removed after the run, and so is never restored.
    """

    def __init__(self, place: ControlledPlace, *, is_temporary: bool = False) -> None:
        self.place, self.ledger = place, place.ledger
        self._nodes, self._members = place.roster.nodes, place.roster.members
        self.growth = Growth(self)
        self._is_temporary = is_temporary
        self._is_in_run = False
        self._clients: dict[str, AttachedNode] = {}
        """The Nomad clients that take part in the run, or that have faults from an earlier one."""
        self._change_locks: defaultdict[str, trio.Lock] = defaultdict(trio.Lock)
        self._firewall_lock = trio.Lock()
        self._updates_asked = self._updates_done = 0

    def start_run(self, clients: Iterable[str]) -> None:
        """Start a run. Its faults can affect only the members and these Nomad clients."""
        self._is_in_run = True
        self._clients = {name: self._nodes[name] for name in clients}

    def end_run(self) -> None:
        self._is_in_run = False

    # --- processes --------------------------------------------------------------------------------

    def announce_sidecars(self, names: Iterable[str]) -> None:
        """Say which other containers a kill of these nodes affects."""
        for name in names:
            if sidecars := self.place.sidecars(self._nodes[name]):
                text = "note: a restart of %s also restarts %s, because they share a network"
                logger.warning(text, name, listed(sidecars))

    async def kill(self, name: str) -> None:
        await self._stop(self._nodes[name], self.place.kill, is_shielded=True)

    async def leave(self, name: str) -> None:
        await self._stop(self._nodes[name], self.place.leave, is_shielded=not self._is_temporary)

    async def _stop(
        self,
        node: AttachedNode,
        stop: Callable[[AttachedNode], Awaitable[None]],
        *,
        is_shielded: bool,
    ) -> None:
        async with self._changing(node.name, is_shielded=is_shielded):
            with self.ledger.edit() as faults:
                sidecars = self.place.sidecars(node)
                faults.killed[node.name] = KilledNode(node.networks, node.command, sidecars)
            await stop(node)
            node.condition = "stopped"
            with self.ledger.edit() as faults:
                faults.paused.discard(node.name)
                if self._is_in_run:  # The runner installs them again after a restart.
                    faults.links.pop(node.name, None)

    async def pause(self, name: str) -> None:
        node = self._nodes[name]
        async with self._changing(name):
            with self.ledger.edit() as faults:
                faults.paused.add(name)
            await self.place.pause(node)
            node.condition = "paused"

    async def resume(self, name: str) -> None:
        node = self._nodes[name]
        async with self._changing(name):
            await self.place.resume(node)
            node.condition = "running"
            with self.ledger.edit() as faults:
                faults.paused.discard(name)

    async def start(self, *names: str) -> None:
        """Start stopped nodes together, and then their sidecars. A failure stops no other node."""
        errors: list[SwimnomadError] = []
        # Servers come first: a client that finds none waits 15 s before it retries.
        for is_client in (False, True):
            if group := [name for name in names if self._nodes[name].is_client == is_client]:
                await self._start_group(group, errors)
        if errors:
            raise errors[0]

    async def _start_group(self, names: Sequence[str], errors: list[SwimnomadError]) -> None:
        launched, finished = [], []
        with self.place.simultaneously():
            for name in names:
                with _collecting(errors):
                    await self._launch(name)
                    launched.append(name)
        with _collecting(errors):
            await self._update_firewalls()
        faults = self.ledger.read()

        async def finish(name: str) -> None:
            with _collecting(errors):
                await self._wait_ready(name, faults)
                await self._reconnect(name, faults)
                finished.append(name)
            del pending[name]

        async with counting_down(launched, "to start") as pending:
            await run_for_each(finish, launched)
        self._forget_kills(finished)

    async def start_process(self, name: str) -> None:
        """Restart a stopped node with its data and its link faults, and wait until it responds."""
        await self._launch(name)
        await self._update_firewalls()
        await self._wait_ready(name, self.ledger.read())

    async def finish_start(self, name: str) -> None:
        """Reconnect a restarted node's sidecars, and remove its kill from the ledger."""
        await self._reconnect(name, self.ledger.read())
        self._forget_kills([name])

    async def _launch(self, name: str) -> None:
        node = self._nodes[name]
        async with self._changing(name):
            await self.place.start(node)
            node.condition = "running"
            with self.ledger.edit() as faults:
                faults.paused.discard(name)

    async def _wait_ready(self, name: str, faults: InjectedFaults) -> None:
        await self.place.wait_ready(self._nodes[name])
        await self._set_shim_faults(name, faults.links.get(name, {}))

    async def _reconnect(self, name: str, faults: InjectedFaults) -> None:
        sidecars = faults.killed.get(name, KilledNode()).sidecars
        async with self._changing(name):
            await self.place.reconnect(self._nodes[name], sidecars)

    def _forget_kills(self, names: Iterable[str]) -> None:
        with self.ledger.edit() as faults:
            for name in names:
                faults.killed.pop(name, None)

    @asynccontextmanager
    async def _changing(self, name: str, *, is_shielded: bool = True) -> AsyncIterator[None]:
        """Change a process without interruption. `restore` waits for a change in progress."""
        async with nullcontext() if self._is_temporary else self._change_locks[name]:
            with trio.CancelScope(shield=is_shielded):
                yield

    # --- links ------------------------------------------------------------------------------------

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Add a fault to a node's links. If the node is stopped, it applies after its restart."""
        is_stopped = name != OUTSIDE and self._nodes[name].condition == "stopped"
        # In a run, the runner installs it after the restart, unless it has ended by then.
        if not (self._is_in_run and is_stopped):
            await self._set_faults(fault_name, {name: fault})

    async def _set_faults(self, fault_name: str, by_node: Mapping[str, LinkFault]) -> None:
        with self.ledger.edit() as faults:
            for name, fault in by_node.items():
                faults.links.setdefault(name, {})[fault_name] = fault
        await self._update_firewalls()
        for name, fault in by_node.items():
            await self._set_shim_faults(name, {fault_name: fault})

    async def clear_fault(self, name: str, fault_name: str) -> None:
        if fault := self.ledger.read().links.get(name, {}).get(fault_name):
            await self._clear_shim_fault(name, fault_name, fault)
        with self.ledger.edit() as faults:
            faults.links.get(name, {}).pop(fault_name, None)
        await self._update_firewalls()

    async def partition(self, side: Sequence[str], others: Sequence[str]) -> None:
        """Partition nodes from all others outside a scenario, or raise `ClusterRefusal`."""
        if why := (await self.place.limits()).links:
            raise ClusterRefusal(f"cannot partition {self.place.title}: {why}")
        step = f"partition-{secrets.token_hex(2)}"
        text = f"partition {abbreviated(side)} from the other nodes"
        side_members = [name for name in side if name in self._members]
        other_members = [name for name in others if name in self._members]
        with self.ledger.edit() as faults:
            faults.steps[step] = StepDone(0.0, step, "partition", text, side_members, None)
            minority = min(side_members, other_members, key=len)
            faults.isolated = sorted({*faults.isolated, *minority})
        side_hosts, other_hosts = self._hosts_of(side), self._hosts_of(others)
        if side_hosts and other_hosts:
            await self._set_faults(step, partition_faults(side_hosts, other_hosts))

    def _hosts_of(self, names: Sequence[str]) -> dict[str, str]:
        """Return the addresses of these nodes. A stopped container's address may be unknown."""
        hosts = {OUTSIDE: OUTSIDE_HOST} | {name: node.host for name, node in self._nodes.items()}
        return {name: hosts[name] for name in names if hosts[name]}

    async def _update_firewalls(self) -> None:
        nodes = self._members | self._clients if self._is_in_run else self._nodes
        self._updates_asked = number = self._updates_asked + 1
        async with self._firewall_lock:
            if number > self._updates_done:  # One update serves all callers that were waiting.
                links, number = self.ledger.read().links, self._updates_asked
                await self.place.set_firewalls(nodes.values(), links, is_forced=False)
                self._updates_done = number

    async def _clear_firewalls(self, *, is_forced: bool) -> None:
        async with self._firewall_lock:
            await self.place.set_firewalls(self._nodes.values(), {}, is_forced=is_forced)
            with self.ledger.edit() as faults:  # If anything else fails, `steps` still lists them.
                faults.links = {}

    async def _set_shim_faults(self, name: str, faults: Mapping[str, LinkFault]) -> None:
        for fault_name, fault in faults.items():
            if (part := self.place.shim_part(fault)) and self._can_ask_agent(name):
                await self._nodes[name].set_shim_fault(fault_name, part)

    async def _clear_shim_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        if self.place.shim_part(fault) and self._can_ask_agent(name):
            await self._nodes[name].clear_shim_fault(fault_name)

    def _can_ask_agent(self, name: str) -> bool:
        """Return whether an agent can take a request. During a run, a paused one is starved."""
        usable = ("running", "paused") if self._is_in_run else ("running",)
        node = self._members.get(name) or self._clients.get(name)
        return node is not None and node.condition in usable

    # --- listing and undoing ----------------------------------------------------------------------

    def describe(self) -> list[str]:
        """Describe the faults that we have injected and not undone."""
        faults = self.ledger.read()
        texts = [step.text for step in faults.steps.values()]
        degraded = [name for name, links in faults.links.items() if links]
        if degraded and not texts:
            texts.append(f"degrade the links of {some_names(degraded)}")
        for name, node in self._nodes.items():
            killed = faults.killed.get(name)
            if killed and (node.condition == "stopped" or killed.sidecars):
                texts.append(f"kill {name}")
            elif name in faults.paused and node.condition == "paused":
                texts.append(f"pause {name}")
        texts += [f"add {name}" for name in faults.added]
        texts += [f"move {name} from {host}" for name, host in faults.moved.items()]
        return texts + [f"write data with the prefix {prefix}" for prefix in sorted(faults.written)]

    async def unrecorded(self) -> LinkFaults:
        """Return the faults that were set through the agents' own API, and are in no ledger."""
        recorded, active = self.ledger.read().links, await self.place.shim_faults(self._nodes)
        unrecorded: dict[str, dict[str, LinkFault]] = {}
        for name in self._nodes:
            for fault_name, fault in active[name].items():
                if fault_name not in recorded.get(name, ()):
                    unrecorded.setdefault(name, {})[fault_name] = fault
        return unrecorded

    @property
    def remedy(self) -> str:
        """The advice for faults that are left."""
        return f"run `swimnomad cluster heal --attach {shlex.quote(self.place.target)}`"

    def check_none_active(self, *, has_all_nodes: bool = True) -> None:
        """Raise `ClusterRefusal` if an earlier command has left faults.

        Unless the roster `has_all_nodes`, the faults of the nodes that it lacks count too.
        """
        texts = self.describe()
        if not has_all_nodes:
            faults = self.ledger.read()
            texts += [f"kill {name}" for name in faults.killed if name not in self._nodes]
            texts += [f"pause {name}" for name in sorted(faults.paused - self._nodes.keys())]
        if texts:
            raise ClusterRefusal(
                f"{self.place.title} has active faults ({', '.join(texts)}); {self.remedy}"
            )

    async def restore(self, *, is_thorough: bool = False, is_inherited: bool = False) -> None:
        """Undo everything in the ledger. A failure, which is raised at the end, stops nothing else.

        Args:
            is_thorough: Whether to also remove link faults that are not in the ledger.
            is_inherited: Whether another process has injected the faults. This one then does not
                know which firewalls have rules.
        """
        errors: list[SwimnomadError] = []

        async def attempt(work: Awaitable[object]) -> None:
            with _collecting(errors):
                await work

        async with AsyncExitStack() as changes:
            for lock in list(self._change_locks.values()):
                await changes.enter_async_context(lock)
            await attempt(self.place.refresh())
        faults = self.ledger.read()
        had_faults = any((faults.killed, faults.paused, faults.added, *faults.links.values()))
        with _collecting(errors), self.place.simultaneously():
            for name, node in self._nodes.items():
                if name in faults.paused and node.condition == "paused":
                    await attempt(self.resume(name))
        for name, node in self._nodes.items():
            links = dict(faults.links.get(name, {}))
            has_shim_part = node.is_client and any(map(self.place.shim_part, links.values()))
            if has_shim_part and await node.shim_faults():
                self._clients[name] = node
            for fault_name, fault in links.items():
                await attempt(self._clear_shim_fault(name, fault_name, fault))
        if is_thorough:
            for name, unrecorded in (await self.unrecorded()).items():
                for fault_name in unrecorded:
                    await attempt(self._nodes[name].clear_shim_fault(fault_name))
        await attempt(self._clear_firewalls(is_forced=is_thorough or is_inherited))
        killed = {name: node for name, node in self._nodes.items() if name in faults.killed}
        restarted = running(killed)
        await attempt(self.start(*(name for name in killed if killed[name].condition == "stopped")))
        for node in restarted:
            await attempt(self._complete_start(node))
        if not errors:  # The quorum may depend on the added nodes until then.
            await attempt(self.growth.undo())
        if errors:
            text = f"could not undo all faults: {errors[0]}; {self.remedy}"
            raise OperationError(text, may_have_happened=False)
        with self.ledger.edit() as remaining:
            remaining.killed, remaining.paused = {}, set()
            remaining.steps, remaining.isolated = {}, []
        await self.remove_written(after_faults=had_faults)

    async def _complete_start(self, node: AttachedNode) -> None:
        """Finish an interrupted restart, or clean up after a manual one."""
        await self.place.wait_ready(node)
        await self.finish_start(node.name)

    async def remove_written(self, *, after_faults: bool = False) -> None:
        """Remove the data of `write` steps."""
        nodes = running(self._members)
        if baseline := self.ledger.read().baseline:  # Another datacenter does not have the data.
            nodes = [node for node in nodes if node.name in baseline.members]
        for prefix in sorted(self.ledger.read().written):
            try:
                await remove_written(nodes, prefix, after_faults=after_faults)
            except OperationError as error:
                raise OperationError(f"{error}; {self.remedy}", may_have_happened=True) from None
            with self.ledger.edit() as faults:
                faults.written.discard(prefix)


@contextmanager
def _collecting(errors: list[SwimnomadError]) -> Iterator[None]:
    """Append the block's error to a list, instead of raising it."""
    try:
        yield
    except SwimnomadError as error:
        errors.append(error)
