"""The containers of a Compose project, reached and firewalled through helper containers."""

from __future__ import annotations

import logging
import subprocess
import time  # noqa: TID251 - real containers live in real time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Address, IPv4Network, ip_network
from pathlib import Path
from typing import Self

import msgspec
import trio  # noqa: TID251 - as above

from swimnomad.base.faults import LinkFault
from swimnomad.clusters.api import AgentApi
from swimnomad.clusters.docker.engine import docker, save_log
from swimnomad.clusters.docker.firewall import NO_RULES, node_rules
from swimnomad.clusters.docker.helper import HELPER_LABEL, Helper, relay_sockets
from swimnomad.clusters.docker.helper_image import helper_image
from swimnomad.clusters.views import MemberEntry
from swimnomad.errors import OperationError
from swimnomad.live.hosts.filter import carriers_part
from swimnomad.live.runtime.nurseries import plain_nursery, run_for_each, run_shielded
from swimnomad.products.configuration.values import last_value
from swimnomad.products.logs.messages import host_of
from swimnomad.scenario.backends.attach.fleet import AttachedFleet
from swimnomad.scenario.backends.attach.ledger import KilledNode, in_use
from swimnomad.scenario.backends.attach.node import AttachedNode
from swimnomad.scenario.backends.attach.project import ComposeContainer, inspect

LEAVE_TIME = 30.0
REMOVE_TIME = 30.0
"""Seconds to wait for the engine to remove a helper."""
EXIT_TIME = 5.0
PLACEHOLDERS_MAX = 16
_LINE_BYTES_MAX = 65_536
_RESTARTING = ("always", "unless-stopped")
_LOOPBACK = "127.0.0.1"

logger = logging.getLogger(__name__)


class ContainerFleet(AttachedFleet):
    """The members of a Compose project.

    Args:
        mark: The value of `HELPER_LABEL` on its helpers.
    """

    def __init__(self, mark: str) -> None:
        super().__init__()
        self._mark, self._image, self._since = mark, "", time.time()
        self._containers: dict[str, ComposeContainer] = {}
        self._last_addresses: dict[str, dict[str, str]] = {}
        """The address of each node on each network, also while it is stopped."""
        self._helpers: dict[str, Helper] = {}
        """The helper in each network namespace, by the process mark of its owner."""
        self._stopped_helpers: list[Helper] = []
        self._rules: dict[str, str] = {}
        """The rules that this process has installed, by the same marks."""
        self._firewall_lock = trio.Lock()

    def adopt(self, nodes: Sequence[AttachedNode], containers: Sequence[ComposeContainer]) -> None:
        """Take over nodes, given all containers of the project: one may own a node's network."""
        self._containers = {one.name: one for one in containers}
        self._last_addresses = {
            name: one.addresses for name, one in self.ledger.read().killed.items()
        }
        self._adopt(nodes)
        self._update_containers(containers)

    # --- addresses and helpers --------------------------------------------------------------------

    def container_of(self, node: AttachedNode) -> ComposeContainer:
        """Return the last known state of a node's container."""
        return self._containers[node.container]

    def _owner(self, node: AttachedNode) -> ComposeContainer:
        """Return the container that owns a node's network namespace."""
        own = self.container_of(node)
        other = own.network_mode.removeprefix("container:")
        return next((one for one in self._containers.values() if one.id == other), own)

    def _on_host(self, node: AttachedNode) -> bool:
        return self._owner(node).network_mode == "host"

    def _update_nodes(self) -> None:
        for name, node in self.all_nodes.items():
            node.condition = self.container_of(node).condition
            if addresses := self._owner(node).addresses:
                self._last_addresses[name] = addresses
            hosts = list(self._last_addresses.get(name, {}).values())
            if hosts and node.host not in hosts:
                node.host = hosts[0]
            elif not node.host and self._on_host(node):
                product = node.program.definition
                bind = host_of(
                    last_value(node.documents, product.joining.bind_at if product else ())
                )
                node.host = bind if bind[:1].isdecimal() and bind != "0.0.0.0" else _LOOPBACK

    def _addresses(self, node: AttachedNode) -> list[str]:
        return [node.host, *self._last_addresses.get(node.name, {}).values()]

    def _learn_addresses(self) -> None:
        super()._learn_addresses()
        for name, node in self.nodes.items():
            container = self.container_of(node)
            for word in (container.details["Config"]["Hostname"], container.name, name):
                self._known_as.setdefault(word, name)
                self._known_as.setdefault(f"{word}.global", name)

    def generated_names(self) -> dict[str, str]:
        ids = {self.container_of(node).id[:12]: name for name, node in self.all_nodes.items()}
        hostnames = (one.details["Config"]["Hostname"] for one in self._containers.values())
        return {one: ids[one] for one in hostnames if one in ids}

    def node_named(self, word: str) -> str | None:
        """Return the node with this name or address. On the host's network, the port is enough."""
        port = word.rpartition(":")[2]
        on_host = (one for one in self.nodes.values() if self._on_host(one))
        same = [one.name for one in on_host if port in map(str, (one.port, *one.ports.values()))]
        return same[0] if len(same) == 1 else super().node_named(word)

    def _note_member(self, node: AttachedNode, entry: MemberEntry) -> None:
        """Also note which of its addresses the node advertises."""
        super()._note_member(node, entry)
        host = host_of(entry.address or entry.name)
        if host in self._addresses(node) or (entry.address and self._on_host(node)):
            node.host = host

    async def refresh(self) -> None:
        owners = {self._owner(node).name for node in self.all_nodes.values()}
        names = owners | {node.container for node in self.all_nodes.values()}
        self._update_containers(await inspect(*names))

    def _update_containers(self, containers: Sequence[ComposeContainer]) -> None:
        before = [(node.host, *self._addresses(node)) for node in self.nodes.values()]
        self._containers |= {one.name: one for one in containers}
        self._update_nodes()
        if before != [(node.host, *self._addresses(node)) for node in self.nodes.values()]:
            self._learn_addresses()
        self.ledger.processes = [one.process for one in self._containers.values()]
        current = {one.process for one in self._containers.values() if one.condition != "stopped"}
        for mark in self._helpers.keys() - current - {""}:
            self._stop(self._helpers.pop(mark))

    async def _find_image(self) -> None:
        self._image = self._image or await helper_image()

    def _new_helper(self, network: str, *options: str) -> Helper:
        label = f"--label={HELPER_LABEL}={self._mark}"
        return Helper(self._image, [f"--network={network}", label, *options])

    def _helper_of(self, node: AttachedNode) -> Helper:
        owner = self._owner(node)
        if owner.process not in self._helpers:
            # The host's firewall is never ours to change.
            capabilities = [] if self._on_host(node) else ["--cap-add=NET_ADMIN"]
            self._helpers[owner.process] = self._new_helper(f"container:{owner.id}", *capabilities)
        return self._helpers[owner.process]

    def _stop(self, helper: Helper) -> None:
        helper.stop()
        self._stopped_helpers.append(helper)

    def close(self) -> None:
        """Stop all helpers, and wait until they are removed."""
        while self._helpers:
            self._stop(self._helpers.popitem()[1])
        while self._stopped_helpers:
            self._stopped_helpers.pop().wait(REMOVE_TIME)

    def bind(self, api: AgentApi, nursery: trio.Nursery) -> Self:
        relay_sockets(self._route)
        return super().bind(api, nursery)

    def _route(self, host: str, port: int) -> tuple[Helper, Sequence[str]]:
        node = self.nodes.get(self.node_named(f"{host}:{port}") or "")
        if node is None or node.condition == "stopped":
            raise ConnectionRefusedError(f"no container is running at {host}")
        return self._helper_of(node), list(dict.fromkeys([host, _LOOPBACK]))

    async def examine(self) -> dict[str, list[str]]:
        """Also start the helper of every running member."""
        await self._find_image()
        await run_for_each(lambda node: self._helper_of(node).wait_started(), self._running())
        if any(node.logs_members for node in self.nodes.values()):
            await run_for_each(self._replay_log, self._running())
        return await super().examine()

    async def join_network(self) -> None:
        """Open this event loop's sockets at a new address in the members' network."""
        await self._find_image()
        shared = Counter(name for one in self.nodes for name in self._last_addresses.get(one, ()))
        helper = self._helpers[""] = self._new_helper(
            max(shared, key=shared.__getitem__, default="host")
        )
        await helper.wait_started()
        relay_sockets(lambda host, _: (helper, [host]))

    def public_url(self, name: str) -> str | None:
        port = self.place(name).ports.http
        published = self._owner(self.nodes[name]).details["NetworkSettings"]["Ports"] or {}
        for binding in published.get(f"{port}/tcp") or ():
            return f"http://{binding['HostIp'].replace('0.0.0.0', _LOOPBACK)}:{binding['HostPort']}"
        return None

    # --- processes --------------------------------------------------------------------------------

    async def check_unused(self) -> None:
        """Look for the helpers of a run. Those of a killed one take a moment to exit."""
        with trio.move_on_after(EXIT_TIME):
            while await docker("ps", "--quiet", f"--filter=label={HELPER_LABEL}={self.target}/run"):  # noqa: ASYNC110
                await trio.sleep(0.2)
            return
        raise in_use(self.title)

    def process_of(self, name: str) -> str:
        return f"container {self.all_nodes[name].container}"

    def _as_killed(self, node: AttachedNode) -> KilledNode:
        return KilledNode(self._last_addresses.get(node.name, {}), node.command)

    async def _control(self, verb: str, node: AttachedNode) -> None:
        if verb == "start":
            await self._start(node)
        elif verb == "leave":
            await self._leave(node)
        elif verb != "resume" or node.condition == "paused":  # Starvation may end between pauses.
            await docker("unpause" if verb == "resume" else verb, node.container)
        if verb in ("kill", "leave"):
            self._update_containers(await inspect(node.container))

    async def _leave(self, node: AttachedNode) -> None:
        launcher = node.program.launcher
        if launcher and "leave" in launcher.requests:
            with suppress(OperationError):  # Its exit may cut the request short.
                await node.request("leave")
        elif node.program.leave_signal == "TERM":
            await docker("stop", "-t", f"{LEAVE_TIME:g}", node.container)
        else:
            await docker("kill", "--signal", node.program.leave_signal, node.container)
        await docker("wait", node.container, timeout=LEAVE_TIME)

    async def _start(self, node: AttachedNode) -> None:
        """Start a container at its previous address, which Raft may identify it by.

        Docker assigns the lowest free address, so placeholders hold the lower ones meanwhile.
        """
        before, placeholders = self._last_addresses.get(node.name, {}), []
        began = time.time()
        try:
            for network, address in before.items() if not self._owner(node).addresses else ():
                count = await _count_free_below(network, address)
                placeholders += [self._new_helper(network) for _ in range(count)]
            await run_for_each(Helper.wait_started, placeholders)
            await docker("start", node.container)
        finally:
            for helper in placeholders:
                self._stop(helper)
        for helper in placeholders:
            await trio.to_thread.run_sync(helper.wait, REMOVE_TIME)
        self._update_containers(await inspect(node.container))
        if before and before != self._last_addresses[node.name]:
            logger.warning("note: Docker restarted %s at a new address, %s", node.name, node.host)
        if node.name in self.nodes:
            node.logged.clear()
            self.follow_log(node.name, began)

    # --- logs -------------------------------------------------------------------------------------

    async def _replay_log(self, node: AttachedNode) -> None:
        """Read the log of the current process, from which its member list follows."""
        await self._read_log(node, "--since", self.container_of(node).details["State"]["StartedAt"])

    def follow_log(self, name: str, since: float) -> None:
        node = self.nodes[name]
        if not node.is_own:
            self._nursery.start_soon(self._read_log, node, "--follow", f"--since={since:.3f}")

    async def _read_log(self, node: AttachedNode, *options: str) -> None:
        command = ["docker", "logs", *options, node.container]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        async with plain_nursery() as nursery:
            start = partial(trio.run_process, command, check=False, start_new_session=True, **pipes)
            process, rest = await nursery.start(start), b""
            async for chunk in process.stdout:
                *lines, rest = (rest[:_LINE_BYTES_MAX] + chunk).split(b"\n")
                for line in (one.decode(errors="replace") for one in lines):
                    node.tail.append(line)
                    node.note_line(line)

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        options = [] if is_whole else [f"--since={self._since:.3f}"]
        for name, node in self.all_nodes.items():
            await save_log(
                node.container, directory / f"{name}.log", *options, names=self.generated_names()
            )

    # --- links ------------------------------------------------------------------------------------

    def _agent_part(self, fault: LinkFault) -> LinkFault | None:
        return carriers_part(fault)

    def _why_no_firewall(self, node: AttachedNode) -> str:
        """Return why a node's network cannot have rules of its own, or an empty string."""
        owner = self._owner(node)
        if self._on_host(node):
            return f"{node.name} shares the host's network, whose firewall is never changed"
        nodes = self.all_nodes if node.is_client else self.nodes
        others = [one for one in nodes.values() if one is not node and self._owner(one) is owner]
        if others or owner.network_mode.startswith("container:"):
            return f"{node.name} shares its network with another member, or with another project"
        return ""

    async def _update_firewalls(self, *, is_forced: bool = False) -> None:
        # The faults of a scenario without clients must not reach them.
        nodes = self.nodes | self._clients if self._is_up else self.all_nodes
        addresses = {name: list(self._last_addresses.get(name, {}).values()) for name in nodes}

        async def install(node: AttachedNode) -> None:
            owner, rules = self._owner(node), node_rules(node.name, addresses, links)
            if is_forced or rules != self._rules.get(owner.process, NO_RULES):
                self._rules[owner.process] = "unknown"
                await run_shielded(partial(self._helper_of(node).filter, rules))
                self._rules[owner.process] = rules

        reachable = (one for one in nodes.values() if self._owner(one).condition != "stopped")
        async with self._firewall_lock:
            links = self.ledger.read().links
            await run_for_each(
                install, [one for one in reachable if not self._why_no_firewall(one)]
            )

    async def refusals(self) -> dict[str, str]:
        found = {"flood": "junk packets cannot be sent into the containers' network"}
        for node in self._running():
            launcher = node.program.launcher
            policy = self.container_of(node).details["HostConfig"]["RestartPolicy"]["Name"]
            if why := self._why_no_firewall(node):
                found["links"] = why
            if "delays" not in found and await node.shim_faults(self.http_url(node.name)) is None:
                found["delays"] = (
                    "only partitions, blocks and random loss can be injected into containers, "
                    "unless all run swimnomad's agent with --allow-faults"
                )
            if launcher and launcher.leave_setting:
                found["leave"] = f"{node.program.title} cannot be told to leave"
            elif launcher and "leave" in launcher.requests and policy in _RESTARTING:
                found["leave"] = f"Docker would restart {node.name} at once, by its restart policy"
        for node in self.running_clients().values():
            if why := self._why_no_firewall(node):
                found["client-links"] = why
            if await node.shim_faults(self.http_url(node.name)) is None:
                found["client-delays"] = f"{node.name} cannot inject such a fault itself"
        if "links" not in found:
            try:  # The kernel may have no nftables.
                await run_for_each(
                    lambda node: self._helper_of(node).filter("list tables\n"), self._running()[:1]
                )
            except OperationError as error:
                found["links"] = str(error)
        return found


async def _count_free_below(network: str, address: str) -> int:
    """Return how many lower addresses are free on a network; 0 if there are too many to hold."""
    (details,) = msgspec.json.decode(await docker("network", "inspect", network))
    used = [one["IPv4Address"].partition("/")[0] for one in details["Containers"].values()]
    own = IPv4Address(address)
    for pool in details["IPAM"]["Config"] or ():
        subnet = ip_network(pool.get("IPRange") or pool["Subnet"], strict=False)
        if isinstance(subnet, IPv4Network) and own in subnet and address not in used:
            taken = set(map(IPv4Address, filter(None, [*used, pool.get("Gateway") or subnet[1]])))
            count = int(own) - int(subnet[1]) - sum(subnet[0] < one < own for one in taken)
            return count if count <= PLACEHOLDERS_MAX else 0
    return 0
