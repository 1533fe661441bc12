"""The containers of a Compose project, reached and firewalled through helper containers."""

import logging
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import trio
from msgspec.structs import replace

from swimnomad.base.faults import LinkFault, carriers_part
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.docker import engine
from swimnomad.clusters.docker.container import Container
from swimnomad.clusters.docker.firewall import node_rules
from swimnomad.clusters.docker.helper import Helper, relay_sockets
from swimnomad.clusters.docker.helper_pool import HELPER_LABEL, HelperPool
from swimnomad.clusters.ledger import ClusterInUse, ContainerState, Ledger
from swimnomad.clusters.places.place import ControlledPlace, FaultLimits, LinkFaults, Use, running
from swimnomad.clusters.waiting import WaitNotice
from swimnomad.errors import OperationError
from swimnomad.live.runtime.nurseries import plain_nursery, run_for_each
from swimnomad.products.configuration.command_line import has_switch
from swimnomad.products.configuration.values import last_value
from swimnomad.products.logs.messages import host_of

START_TIME = 60.0
"""Seconds to wait for a restarted node to respond."""
LEAVE_TIME = 30.0
EXIT_TIME = 5.0
"""Seconds until the engine reports the exit of a container, or of a killed run's helpers."""
EXIT_POLL = 1.0
"""Seconds between two checks whether a container has exited."""
_LOOPBACK = "127.0.0.1"

logger = logging.getLogger(__name__)


class ContainerPlace(ControlledPlace):
    """The members of a Compose project.

    Args:
        project: The project's name.
        nodes: The nodes, each with the name of its container.
        containers: All containers of the project, since any of them may own a node's network.
        ledger: The project's faults.
        use: What the command does, which other commands can read from its helpers.
    """

    def __init__(
        self,
        project: str,
        nodes: Sequence[AttachedNode],
        containers: Sequence[Container],
        ledger: Ledger,
        use: Use,
    ) -> None:
        super().__init__(f"the Compose project {project}", project, nodes)
        self.ledger = ledger
        self._attached_at = time.time()
        self._helpers = HelperPool(f"{project}/{use}")
        self._markers = HelperPool(f"{project}/run")
        """The helper that makes a watching command count as a run, while it has faults."""
        self._containers: dict[str, Container] = {}
        """The last known state of each container, by name."""
        self._adopt(nodes, containers)

    def extend(self, nodes: Sequence[AttachedNode], containers: Sequence[Container]) -> None:
        """Add nodes, and take the current state of the project's containers."""
        self.roster.extend(nodes)
        self._adopt(nodes, containers)

    def _adopt(self, nodes: Sequence[AttachedNode], containers: Sequence[Container]) -> None:
        for node in nodes:
            node.execute = partial(engine.execute, node.container)
            node.datacenter = node.configured_datacenter
        self._update(containers)

    # --- containers and addresses -----------------------------------------------------------------

    async def refresh(self) -> None:
        nodes = self.roster.nodes.values()
        names = {node.container for node in nodes} | {self._owner(node).name for node in nodes}
        if not await self._reread(*names):
            text = f"all nodes of {self.title} have been removed"
            raise OperationError(text, may_have_happened=False)

    async def _reread(self, *names: str) -> list[Container]:
        """Read these containers again, and return those that exist. The others count as stopped."""
        existing = await engine.inspect(*names)
        removed = set(names) - {container.name for container in existing}
        self._update([*existing, *(self._containers[name].as_removed() for name in removed)])
        return existing

    async def container_states(self) -> dict[str, ContainerState]:
        containers = await self._read_project()
        return {
            container.name: ContainerState(
                container.condition,
                container.addresses,
                container.is_restarting,
                has_lost_network=any(map(container.has_lost_network_of, containers)),
            )
            for container in containers
        }

    async def _read_project(self) -> list[Container]:
        """Read all containers of the project, including those that are not nodes."""
        containers = await engine.inspect_project(self.target)
        self._update(containers)
        return containers

    def _update(self, containers: Sequence[Container]) -> None:
        """Update the nodes from the current state of these containers."""
        self._containers |= {container.name: container for container in containers}
        members = self.roster.members.values()
        identities = [(node.hosts, node.aliases) for node in members]
        for node in self.roster.nodes.values():
            self._update_node(node)
        if identities != [(node.hosts, node.aliases) for node in members]:
            self.roster.index_addresses()
        self.ledger.processes = [container.process for container in self._containers.values()]
        self._helpers.stop_outdated(self._containers.values())

    def _update_node(self, node: AttachedNode) -> None:
        container, owner = self._containers[node.container], self._owner(node)
        node.condition = container.condition
        node.is_on_host_network = owner.is_on_host_network
        names = (container.hostname, container.name, node.name)
        node.aliases = [alias for name in names for alias in (name, f"{name}.global")]
        node.networks = owner.addresses or node.networks
        if node.networks and node.host not in node.networks.values():
            node.host = next(iter(node.networks.values()))
        elif not node.host and node.is_on_host_network:
            bind = host_of(last_value(node.documents, node.joining.bind_at))
            is_specific = bind[:1].isdecimal() and bind != "0.0.0.0"
            node.host = bind if is_specific else _LOOPBACK
        published = owner.published.get(f"{node.addresses.ports.http}/tcp")
        node.public_url = f"http://{published.replace('0.0.0.0', _LOOPBACK)}" if published else ""

    def _owner(self, node: AttachedNode) -> Container:
        """Return the container that owns a node's network namespace."""
        container = self._containers[node.container]
        by_id = {other.id: other for other in self._containers.values()}
        return by_id.get(container.network_owner_id, container)

    def generated_names(self) -> dict[str, str]:
        """Return the node behind each host name that is only a container ID."""
        hostnames = {container.hostname for container in self._containers.values()}
        nodes = self.roster.nodes.values()
        by_id = {self._containers[node.container].short_id: node.name for node in nodes}
        return {short_id: name for short_id, name in by_id.items() if short_id in hostnames}

    # --- connections ------------------------------------------------------------------------------

    def bind(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery
        relay_sockets(self._route)

    def _route(self, host: str, port: int) -> tuple[Helper, Sequence[str]]:
        member = self.roster.members.get(self.roster.node_named(f"{host}:{port}") or "")
        nodes = self.roster.nodes.values()
        clients = [node for node in nodes if node.is_client and host in node.hosts]
        for node in (member, *clients):
            if node is not None and "stopped" not in (node.condition, self._owner(node).condition):
                return self._helper_of(node), list(dict.fromkeys([host, _LOOPBACK]))
        raise ConnectionRefusedError(f"no container is running at {host}")

    def _helper_of(self, node: AttachedNode) -> Helper:
        return self._helpers.inside(self._owner(node))

    async def _in_network_of(
        self, node: AttachedNode, work: Callable[[Container], Awaitable[None]]
    ) -> None:
        """Call `work` with the owner of a node's network namespace, unless that has stopped.

        A container can exit at any time, and no helper can then join its namespace. If it has
        restarted since, the work is repeated in its new namespace.
        """
        while (owner := self._owner(node)).condition != "stopped":
            try:
                await work(owner)
                return
            except OperationError:
                if not await self._has_exited(owner):
                    raise

    async def _has_exited(self, container: Container) -> bool:
        """Return whether a container's process has ended, which the engine may report late."""
        deadline = trio.current_time() + EXIT_TIME
        while trio.current_time() < deadline:
            await self._reread(container.name)
            current = self._containers[container.name]
            if current.condition == "stopped" or current.process != container.process:
                return True
            await trio.sleep(EXIT_POLL)
        return False

    async def connect(self) -> None:
        """Start the helper of every running member, and read the member lists that are logged."""

        async def start_helper(node: AttachedNode) -> None:
            await self._in_network_of(
                node, lambda owner: self._helpers.inside(owner).wait_started()
            )

        await self._helpers.find_image()
        await run_for_each(start_helper, running(self.roster.members))
        logging_members = [node for node in running(self.roster.members) if node.logs_members]
        await run_for_each(self._replay_log, logging_members)

    async def join_network(self, members: Collection[AttachedNode]) -> None:
        """Open this event loop's sockets at a new address in the network with the most members."""
        sizes = Counter(name for node in members for name in node.networks)
        await self._helpers.find_image()
        helper = self._helpers.on_network(max(sizes, key=sizes.__getitem__, default="host"))
        await helper.wait_started()
        relay_sockets(lambda host, _: (helper, [host]))

    def close(self) -> None:
        self._helpers.close()
        self._markers.close()

    # --- logs -------------------------------------------------------------------------------------

    async def _replay_log(self, node: AttachedNode) -> None:
        """Read the log of the current process, from which its member list follows."""
        since = self._containers[node.container].started_at
        await engine.read_log(node.container, node.note_line, since)

    def follow_log(self, node: AttachedNode, since: float) -> None:
        if not node.is_own:  # Its event stream says more.
            follow = partial(engine.read_log, follow=True)
            self._nursery.start_soon(follow, node.container, node.note_line, f"{since:.3f}")

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        since = "" if is_whole else f"{self._attached_at:.3f}"
        for name, node in self.roster.nodes.items():
            path = directory / f"{name}.log"
            await engine.save_log(node.container, path, since, self.generated_names())

    # --- processes --------------------------------------------------------------------------------

    async def check_unused(self) -> None:
        """Look for the helpers of a run, which another user may have started."""
        with trio.move_on_after(EXIT_TIME):
            while await engine.is_any_running(f"{HELPER_LABEL}={self.target}/run"):  # noqa: ASYNC110
                await trio.sleep(0.2)
            return
        raise ClusterInUse(self.title)

    async def mark_used(self, *, is_used: bool) -> None:
        if is_used:
            await self._markers.find_image()
            await self._markers.on_network("none").wait_started()
        else:
            await trio.to_thread.run_sync(self._markers.close)

    def describe_process(self, node: AttachedNode) -> str:
        return f"container {node.container}"

    async def kill(self, node: AttachedNode) -> None:
        async with self._helpers.releasing():
            await engine.kill(node.container)
        await self._reread(node.container)

    async def leave(self, node: AttachedNode) -> None:
        launcher = node.program.launcher
        if launcher and "leave" in launcher.requests:
            with suppress(OperationError):  # Its exit may cut the request short.
                await node.request("leave")
        elif node.program.leave_signal == "TERM":
            await engine.stop([node.container], LEAVE_TIME)
        else:
            await engine.send_signal(node.container, node.program.leave_signal)
        await engine.wait(node.container, LEAVE_TIME)
        await self._reread(node.container)

    async def pause(self, node: AttachedNode) -> None:
        await engine.pause(node.container)
        self._update([replace(self._containers[node.container], condition="paused")])

    async def resume(self, node: AttachedNode) -> None:
        if node.condition == "paused":  # Starvation may end between two pauses.
            await engine.unpause(node.container)
            self._update([replace(self._containers[node.container], condition="running")])

    def check_startable(self, names: Collection[str]) -> None:
        """Do nothing: Docker cannot check in advance whether a container will start."""

    async def start(self, node: AttachedNode) -> None:
        """Start a container at its previous addresses, which Raft may identify it by."""
        previous, started_at = node.networks, time.time()
        is_network_up = bool(self._owner(node).addresses)
        async with self._helpers.reserving({} if is_network_up else previous):
            await engine.start(node.container)
        await self._reread(node.container)
        if previous and previous != node.networks:
            logger.warning("note: Docker restarted %s at a new address, %s", node.name, node.host)
        if node.name in self.roster.members:
            node.logged.clear()
            self.follow_log(node, started_at)

    async def wait_ready(self, node: AttachedNode) -> None:
        """Wait until a node responds, and fail as soon as its container exits."""
        notice = WaitNotice()

        async def watch_container() -> None:
            while True:
                notice.update(f"waiting for {node.name} to respond after its restart")
                await trio.sleep(EXIT_POLL)
                await _check_running(node.container)

        if (node.is_client and not _allows_faults(node)) or node.problem:  # It cannot be asked.
            await trio.sleep(EXIT_POLL)
            await _check_running(node.container)
            return
        async with plain_nursery() as nursery:
            nursery.start_soon(watch_container)
            await (_wait_for_shim(node) if node.is_client else node.wait_ready(START_TIME))
            nursery.cancel_scope.cancel()

    # --- sidecars ---------------------------------------------------------------------------------

    def sidecars(self, node: AttachedNode) -> tuple[str, ...]:
        guests = self._guests_of(self._containers[node.container])
        return tuple(guest.name for guest in guests if guest.condition != "stopped")

    def _guests_of(self, owner: Container) -> list[Container]:
        """Return the containers that share an owner's network namespace, in dependency order."""
        guests = []
        for container in self._containers.values():
            if container.shares_network_of(owner):
                guests += [container, *self._guests_of(container)]
        return guests

    async def reconnect(self, node: AttachedNode, sidecars: Collection[str]) -> None:
        """Restart the sidecars: a container can join a network namespace only when it starts."""
        if not self._guests_of(self._containers[node.container]):
            return
        await self._read_project()
        for guest in self._guests_of(self._containers[node.container]):
            has_exited = guest.name in sidecars and guest.condition == "stopped"
            if has_exited or any(map(guest.has_lost_network_of, self._containers.values())):
                logger.warning("restarting %s, which shares %s's network", guest.name, node.name)
                await engine.restart(guest.name)
                await self._reread(guest.name)

    # --- links ------------------------------------------------------------------------------------

    def shim_part(self, fault: LinkFault) -> LinkFault | None:
        return carriers_part(fault)

    async def set_firewalls(
        self, nodes: Collection[AttachedNode], faults: LinkFaults, *, is_forced: bool
    ) -> None:
        addresses = {node.name: list(node.networks.values()) for node in nodes}

        async def install(node: AttachedNode) -> None:
            if not self._why_no_firewall(node):
                rules = node_rules(node.name, addresses, faults)
                set_rules = partial(self._helpers.set_rules, rules=rules, is_forced=is_forced)
                await self._in_network_of(node, set_rules)

        await run_for_each(install, nodes)

    def _why_no_firewall(self, node: AttachedNode) -> str:
        """Return why a node's network cannot have rules of its own, or an empty string."""
        if node.is_on_host_network:
            return f"{node.name} shares the host's network, whose firewall is never changed"
        owner = self._owner(node)
        peers = self.roster.nodes if node.is_client else self.roster.members
        is_shared = any(peer is not node and self._owner(peer) is owner for peer in peers.values())
        if is_shared or owner.network_owner_id:
            return f"{node.name} shares its network with another member, or with another project"
        return ""

    async def limits(self) -> FaultLimits:
        limits = FaultLimits(
            flood="junk packets cannot be sent into the containers' network",
            growth="would create or change a container of your project; it works on sim, live, "
            "hosts, compose and `cluster up`. A run follows the members that you add yourself, "
            "as with `docker compose up --scale`",
        )
        members = running(self.roster.members)
        for node in members:
            limits.links = self._why_no_firewall(node) or limits.links
            limits.leave = self._why_no_leave(node) or limits.leave
            if not limits.delays and await node.shim_faults() is None:
                limits.delays = (
                    "only partitions, blocks and random loss can be injected into containers, "
                    "unless all run swimnomad's agent with --allow-faults"
                )
        for node in running(self.roster.nodes):
            if node.is_client:
                limits.client_links = self._why_no_firewall(node) or limits.client_links
                # Asking it would start a helper, although most scenarios leave clients alone.
                if not _allows_faults(node):
                    limits.client_delays = f"{node.name} cannot inject such a fault itself"
        if members and not limits.links:
            try:
                await self._helper_of(members[0]).run_nft("list tables\n")
            except OperationError as error:  # The kernel may have no nftables.
                limits.links = str(error)
        return limits

    def _why_no_leave(self, node: AttachedNode) -> str:
        launcher = node.program.launcher
        if launcher and launcher.leave_setting:
            return f"{node.program.title} cannot be told to leave"
        is_restarted = self._containers[node.container].restarts_after_exit
        if launcher and "leave" in launcher.requests and is_restarted:
            return f"Docker would restart {node.name} at once, by its restart policy"
        return ""


def _allows_faults(node: AttachedNode) -> bool:
    setting = last_value(node.documents, ("gossip.allow_faults",)).lower()
    return node.is_own and (setting == "true" or has_switch(node.command, "allow-faults"))


async def _wait_for_shim(client: AttachedNode) -> None:
    """Wait until a restarted client can take its link faults again, or raise `OperationError`."""
    with trio.move_on_after(START_TIME):
        while await client.shim_faults() is None:  # noqa: ASYNC110
            await trio.sleep(0.2)
        return
    text = f"{client.name} did not respond within {START_TIME:g} s after its restart"
    raise OperationError(text, may_have_happened=True)


async def _check_running(name: str) -> None:
    """Raise `OperationError` if a container has exited, and Docker will not restart it."""
    container = next(iter(await engine.inspect(name)), None)
    if container is None:
        raise OperationError(f"container {name} was removed", may_have_happened=False)
    if container.condition == "stopped" and not container.is_restarting:
        text = f"container {name} exited with status {container.exit_status} after its start"
        raise OperationError(f"{text} (see `docker logs {name}`)", may_have_happened=False)
