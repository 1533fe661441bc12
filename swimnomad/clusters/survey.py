"""Queries the members of a running cluster for their identities and their leader."""

from collections.abc import Sequence

import trio

from swimnomad.base.prose import some_names
from swimnomad.base.texts import printable
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.place import Place, running
from swimnomad.clusters.program_node import NoAnswer, ProgramFailed, Unparsable, UnsupportedGossip
from swimnomad.clusters.starting import wait_until_ready
from swimnomad.clusters.waiting import WaitNotice
from swimnomad.errors import ClusterRefusal, OperationError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.configuration.values import KEY_VARIABLE
from swimnomad.products.logs.messages import host_of
from swimnomad.protocol.cluster_views import MemberEntry, RaftInfo

CONVERGE_TIME = 60.0
"""Seconds to wait for all members to list each other as alive, before a run."""
RETRY_INTERVAL = 0.2


class Survey:
    """Reads the member lists and leaders of the nodes in a place."""

    def __init__(self, place: Place) -> None:
        self._place = place
        self._roster = place.roster
        self._unsupported: set[str] = set()
        """The nodes whose gossip could not be decoded at the latest examination."""
        self._listed: set[str] = set()
        """The nodes that were in any member list then, whatever their status."""

    async def examine(self) -> dict[str, list[str]]:
        """Find out how each member can be observed, and its name, address and role.

        Returns:
            For each running member that responded, the nodes that it lists as alive. No member is
            asked if the place knows them.
        """
        if self._place.knows_members:
            for node in self._roster.members.values():
                node.raft_problem = ""  # Until `leaders` or `voters` fails again.
            return {}
        await self._place.connect()
        members = self._roster.members
        alive_by_node: dict[str, list[str]] = {}
        self._unsupported.clear()
        self._listed.clear()

        async def examine(node: AttachedNode) -> None:
            if node.container and not node.host:
                node.problem = "its container has no network"
                return
            problems = []
            for has_api in _ways_to_ask(node):
                node.has_api = has_api
                try:
                    alive_by_node[node.name] = await self.identify(node)
                    return
                except (NoAnswer, OperationError) as error:
                    problems.append(str(error))
                    if isinstance(error, UnsupportedGossip):
                        self._unsupported.add(node.name)
            node.has_api, node.problem = True, "; ".join(dict.fromkeys(problems))

        asked = running(members)
        await run_for_each(examine, asked)
        if any(node.name not in alive_by_node and node.view is None for node in asked):
            await self._place.refresh()  # It may have stopped since its condition was read.
        # Assume that the other members can be observed like the first that responded.
        model = next((members[name] for name in alive_by_node), None)
        problem = "no member can be observed" if model is None and running(members) else ""
        for node in members.values():
            if node.condition != "running":
                node.has_api, node.problem = model is None or model.has_api, problem
        return alive_by_node

    async def identify(self, node: AttachedNode) -> list[str]:
        """Examine one member, or raise `NoAnswer`. Return the nodes that it lists as alive."""
        entries = await node.members()
        for entry in entries:
            if name := self._roster.node_of(entry):
                _learn_from(entry, self._roster.nodes[name])
                self._listed.add(name)
        alive = self._roster.alive_in(entries)
        if node.name not in alive and not node.program.command:
            raise NoAnswer("it lists no member at its own address")  # ACLs also hide members.
        if "raft" in node.program.features:
            await _find_role(node)
        return alive

    async def drop_non_members(self) -> None:
        """Examine the members, and leave out the running ones that are in no member list.

        Raises:
            ClusterRefusal: If a member's list cannot be read.
        """
        alive_by_node = await self.examine()
        listed = set(alive_by_node).union(*alive_by_node.values())
        for name, node in list(self._roster.members.items()):
            if node.view is not None and name in listed:
                continue  # Its place has found it in the lists of the others, which observe it.
            refusal = printable(f"cannot read the member list of {name}: {node.problem}")
            if node.problem and name in self._unsupported:
                raise ClusterRefusal(refusal)
            # A member that is still starting may be listed as failed or left.
            if node.problem and (name in listed or name in self._listed or not listed):
                raise ClusterRefusal(
                    f"{refusal}. If it is starting or stopping, try again. "
                    f"If gossip is encrypted, pass the key with --key-file or in {KEY_VARIABLE}"
                )
            if node.problem:
                del self._roster.members[name]

    @property
    def raft_problem(self) -> str:
        """Why a server's Raft state could not be read; empty if all could."""
        for node in self._running_servers():
            if node.raft_problem:
                return printable(f"cannot read Raft on {node.name}: {node.raft_problem}")
        return ""

    async def leaders(self) -> list[str]:
        """Return the leader of each datacenter or region, as the running servers report it."""
        return [name for name, _ in (await self._leader_views()).values()]

    async def voters(self) -> dict[str, list[str]]:
        """Return the voters of each datacenter or region that has a leader."""
        return {
            pool: [self._roster.node_named(address) or address for address in view.voters]
            for pool, (_, view) in (await self._leader_views()).items()
        }

    async def _leader_views(self) -> dict[str, tuple[str, RaftInfo]]:
        claims: dict[str, list[tuple[str, RaftInfo]]] = {}

        async def ask(node: AttachedNode) -> None:
            try:
                view = await node.leader()
            except NoAnswer as error:
                if self._place.knows_members:  # Otherwise `examine` has reported it.
                    node.raft_problem = str(error)
                return
            if view.leader and self._roster.node_named(view.leader) == node.name:
                claims.setdefault(node.pool, []).append((node.name, view))

        await run_for_each(ask, self._running_servers())
        # A deposed leader has a lower term.
        return {pool: max(claims[pool], key=lambda claim: claim[1].term) for pool in sorted(claims)}

    async def wait_converged(self) -> None:
        """Wait until all running members list each other as alive, or raise `OperationError`."""
        notice = WaitNotice()

        async def find_problems() -> dict[str, str]:
            if problems := await self.list_problems(running(self._roster.members), joins=False):
                name = next(iter(problems))
                notice.update(f"waiting for membership to converge: {name}: {problems[name]}")
                await trio.sleep(RETRY_INTERVAL)
            return problems

        problem = f"{self._place.title} had not converged"
        await wait_until_ready(find_problems, problem, CONVERGE_TIME)

    async def list_problems(
        self, members: Sequence[AttachedNode], *, joins: bool
    ) -> dict[str, str]:
        """Describe each member list from which another member is missing.

        With `joins`, such a member is also made to join one of the missing members.
        """
        problems = {}
        for node in members:
            try:
                alive = {node.name, *self._roster.alive_in(await node.members())}
            except NoAnswer as error:
                problems[node.name] = str(error)
                continue
            if missing := [peer.name for peer in members if peer.name not in alive]:
                problems[node.name] = f"does not list {some_names(missing)} as alive"
                if joins:
                    await self._roster.introduce(node.name, missing[0])
        return problems

    def _running_servers(self) -> list[AttachedNode]:
        return [node for node in running(self._roster.members) if node.is_server]


async def _find_role(node: AttachedNode) -> None:
    """Ask a node whether it runs Raft. Without an answer, rely on its settings."""
    node.raft_problem = ""
    try:
        view = await node.leader()
    except Unparsable, ProgramFailed:  # The reply of a client has no Raft statistics.
        node.is_server = False
    except NoAnswer as error:
        if node.is_server:
            hint = " (with ACLs, the token needs agent:read)" if node.joining.token else ""
            node.raft_problem = f"{error}{hint}"
    else:
        node.is_server = bool(view.term or view.leader or view.peers)


def _ways_to_ask(node: AttachedNode) -> tuple[bool, ...]:
    """Return the values of `has_api` to try, in order."""
    if not node.program.launcher or node.view is not None:
        return (True,)
    # A push/pull costs less than a command, but an HTTP API says more.
    return (False, True) if node.source.command else (True, False)


def _learn_from(entry: MemberEntry, node: AttachedNode) -> None:
    """Read a node's member name and advertised address from a peer's member list."""
    if entry.status == "alive":
        node.member = entry.name
        if node.datacenter and entry.datacenter:  # Its settings may have been unreadable.
            node.datacenter = entry.datacenter
        host = host_of(entry.address or entry.name)
        if host in node.hosts or (entry.address and node.is_on_host_network):
            node.host = host
    elif node.condition != "running":
        node.member = entry.name
