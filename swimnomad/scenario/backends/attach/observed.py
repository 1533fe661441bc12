"""Finds out who is who in a running cluster: its members, their addresses and its leaders."""

from __future__ import annotations

import os
from abc import abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Self, TypeVar

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.prose import some_names
from swimnomad.clusters.api import AgentApi, opened_api
from swimnomad.clusters.views import MemberEntry
from swimnomad.errors import OperationError
from swimnomad.live.cluster.http_probe import NoAnswer
from swimnomad.live.cluster.starting import wait_until_ready
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.attach.node import AttachedNode

CONVERGE_TIME = 60.0
"""Seconds to wait for all members to list each other as alive, before and after a run."""
Item = TypeVar("Item")
T = TypeVar("T")


class ObservedFleet(Fleet):
    """The nodes of a running cluster, in natural order.

    Attributes:
        title: The cluster's name in messages.
        target: The value of `--attach` that selects it.
        all_nodes: The members and the clients. `nodes` has only the members.
        notes: Sentences about what was assumed.
    """

    nodes: dict[str, AttachedNode]

    def __init__(self) -> None:
        self.title = self.target = ""
        self.all_nodes: dict[str, AttachedNode] = {}
        self.nodes = {}
        self.notes: list[str] = []

    def _adopt(self, nodes: Iterable[AttachedNode]) -> None:
        self.all_nodes = {node.name: node for node in nodes}
        self.nodes = {name: node for name, node in self.all_nodes.items() if not node.is_client}
        self._learn_addresses()

    @abstractmethod
    async def refresh(self) -> None:
        """Read the condition of every node, which other commands may have changed."""

    @abstractmethod
    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        """Write `NAME.log` for every node: its whole log, or the part since it was attached."""

    def follow_log(self, name: str, since: float) -> None:
        """Pass a node's log lines from a Unix time on to it, if it has no event stream."""

    async def read_settings(self) -> None:
        """Fill in the `documents` of the members, unless they are known."""

    async def join_network(self) -> None:
        """Open this event loop's sockets where the members' addresses can be reached."""

    def generated_names(self) -> dict[str, str]:
        """Return the node behind each member name that is only a container ID."""
        return {}

    @abstractmethod
    def process_of(self, name: str) -> str:
        """Describe a node's process, as in `process 4711` or `container demo-s1-1`."""

    def close(self) -> None:
        """Release what was needed to reach the nodes."""

    def bind(self, api: AgentApi, nursery: trio.Nursery) -> Self:
        """Prepare the fleet for use in the current event loop, and return it."""
        self._api, self._nursery = api, nursery
        for node in self.all_nodes.values():
            node.client, product = api.client, node.program.definition
            variable, header = (product and product.joining.token) or ("", "")
            if token := os.environ.get(variable, "").strip():
                api.client.headers[header] = token
        return self

    @asynccontextmanager
    async def bound(self) -> AsyncIterator[None]:
        """Bind the fleet to a new API client, for work outside a scenario."""
        async with opened_api() as (api, nursery):
            self.bind(api, nursery)
            yield

    def run(self, work: Callable[[], Awaitable[T]]) -> T:
        """Do some work with the fleet in a new event loop."""

        async def main() -> T:
            async with self.bound():
                return await work()

        return trio.run(main)

    def _addresses(self, node: AttachedNode) -> list[str]:
        """Return a node's IP addresses, and other words by which a member list may name it."""
        return [node.host]

    def _learn_addresses(self) -> None:
        self._known_as = {}
        for name, node in self.nodes.items():
            hosts, ports = self._addresses(node), (node.port, *node.ports.values())
            words = [node.member, *hosts, *(f"{host}:{port}" for host in hosts for port in ports)]
            self._known_as |= dict.fromkeys(filter(None, words), name)

    def node_of(self, member: MemberEntry) -> str | None:
        """Return the node behind an entry. Addresses decide, since names may be random."""
        name = self.node_named(member.address) if member.status == "alive" else None
        if name and member.address:
            self._known_as[member.name] = name  # for log messages, which have only the name
        return name or super().node_of(member)

    def _node(self, name: str) -> AttachedNode:
        return self.all_nodes[name]

    def member_name(self, name: str) -> str:
        return self.nodes[name].member

    def _running(self) -> list[AttachedNode]:
        return [node for node in self.nodes.values() if node.condition == "running"]

    def client_at(self, registered: str, address: str) -> str | None:
        clients = (one for one in self.all_nodes.values() if one.is_client)
        return next((one.name for one in clients if address in self._addresses(one)), None)

    def running_clients(self) -> dict[str, AttachedNode]:
        """Return the Nomad clients that are running, by name."""
        nodes = self.all_nodes.items()
        return {name: one for name, one in nodes if one.is_client and one.condition == "running"}

    async def examine(self) -> dict[str, list[str]]:
        """Find out how each running node can be observed; return whom each lists as alive."""
        seen: dict[str, list[str]] = {}

        async def examine(node: AttachedNode) -> None:
            # A push/pull costs less than a command, but an HTTP API tells more.
            ways = (False, True) if node.source.command else (True, False)
            problems = []
            for way in ways if node.program.launcher else (True,):
                node.has_api = way
                try:
                    seen[node.name] = await self._identify(node)
                    return
                except (NoAnswer, OperationError) as error:
                    problems.append(str(error))
            node.has_api, node.problem = True, "; ".join(problems)

        await run_for_each(examine, self._running())
        example = self.nodes[next(iter(seen))] if seen else None
        for node in self.nodes.values():
            if node.condition != "running":
                node.has_api = example.has_api if example else True
                node.problem = "" if example or not self._running() else "no member can be observed"
        return seen

    async def _identify(self, node: AttachedNode) -> list[str]:
        members = await node.members()
        for entry in members:
            if (name := self.node_of(entry)) and entry.status == "alive":
                self._note_member(self.nodes[name], entry)
            elif name and self.nodes[name].condition != "running":
                self.nodes[name].member = entry.name
        alive = self._alive_in(members)
        if node.name not in alive and not node.program.command:
            raise NoAnswer("it lists no member at its own address")  # ACLs also hide members.
        if "raft" in node.program.features:
            node.is_server = False
            with suppress(NoAnswer):
                view = await node.leader()
                node.is_server = bool(view.term or view.leader or view.peers)
        return alive

    def _note_member(self, node: AttachedNode, entry: MemberEntry) -> None:
        node.member = entry.name

    async def leaders(self) -> list[str]:
        """Return the leader of each region that has one, as the running servers report it."""
        claims: dict[str, tuple[int, str]] = {}

        async def ask(node: AttachedNode) -> None:
            with suppress(NoAnswer):
                view = await node.leader()
                if view.leader and self.node_named(view.leader) == node.name:
                    region = self.region_of(node)  # A deposed leader has a lower term.
                    claims[region] = max(claims.get(region, (0, "")), (view.term, node.name))

        await run_for_each(ask, [node for node in self._running() if node.is_server])
        return [name for _, (_, name) in sorted(claims.items())]

    def region_of(self, node: AttachedNode) -> str:
        """Return a node's Nomad region, which is the end of its member name."""
        product = node.program.definition
        has_regions = product and "nomad" in product.joining.roles and "." in node.member
        return node.member.rpartition(".")[2] if has_regions else "global"

    async def _wait_converged(self, *, may_join: bool) -> None:
        """Wait until all running members list each other as alive, or raise `OperationError`."""

        async def look() -> dict[str, str]:
            running, problems = [node.name for node in self._running()], {}
            for name in running:
                try:
                    alive = {name, *self._alive_in(await self.nodes[name].members())}
                except NoAnswer as error:
                    problems[name] = str(error)
                    continue
                if missing := [one for one in running if one not in alive]:
                    problems[name] = f"does not list {some_names(missing)} as alive"
                    if may_join:
                        await self._introduce(name, missing[0])
            has_servers = any(one.is_server for one in self._running())
            if may_join and has_servers and not await self.leaders():
                problems["Raft"] = "there is no leader"
            await trio.sleep(0.2 if problems else 0)
            return problems

        await wait_until_ready(look, f"{self.title} had not converged", CONVERGE_TIME)
