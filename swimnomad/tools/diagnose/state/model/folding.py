"""Builds the model of each cluster from consecutive readings."""

import ipaddress
from collections import Counter
from collections.abc import Iterable, Sequence

import msgspec
from msgspec.structs import replace

from swimnomad.clusters.state.namespace import NamespaceFacts
from swimnomad.products.logs.messages import host_of
from swimnomad.products.product import Product
from swimnomad.products.state.views import Member, NodeView, Reading, RingEntry, Status
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.directory import Directory
from swimnomad.tools.diagnose.state.model.node import Key, Node, Process, Raft
from swimnomad.tools.diagnose.state.model.sides import Side, sides_by_pool

LAG_MAX = 250
"""Log entries by which a healthy voter may trail, as in Autopilot's `max_trailing_logs`."""


def clusters_in(
    product: Product, readings: Sequence[Reading], objects: NamespaceFacts | None = None
) -> list[Cluster]:
    """Return the clusters in the last reading. The earlier ones show what has changed."""
    pools = sides_by_pool(readings[-1].views)
    return [
        _Folding(pool, sides, readings).cluster(product, objects) for pool, sides in pools.items()
    ]


class _Folding:
    """Collects what the views of one pool say about each node."""

    def __init__(self, pool: str, sides: Sequence[Side], readings: Sequence[Reading]) -> None:
        self._pool, self._sides, self._readings = pool, sides, readings
        self._directory = Directory()
        self._side_of = {view.url: number for number, side in enumerate(sides) for view in side}
        self._views = [view for view in readings[-1].views if view.url in self._side_of]
        self._answered = [view for view in self._views if view.has_answered]
        self._alive: set[Key] = set()
        """The nodes that some record has as alive."""
        self._old_hosts: set[str] = set()
        """The addresses that the records have for nodes which are now elsewhere."""

    def cluster(self, product: Product, objects: NamespaceFacts | None) -> Cluster:
        if product.has_raft and {view.only_gossips for view in self._answered} == {True}:
            product = msgspec.structs.replace(product, has_raft=False)
        members = self._members()
        # A server of this pool may have been given the name of another.
        ids = {member.id for member in members if member.pool == self._pool}
        ids |= {peer.id for side in self._sides for peer in side[0].peers or ()}
        ids.discard("")
        listed = [member for member in members if self._belongs(member, ids)]
        for view in self._answered:
            self._directory.of_view(view, listed, self._side_of[view.url])
        observers = list(self._directory.nodes.values())
        self._add_members(observers, {member: members[member] for member in listed})
        self._add_peers()
        self._add_clients()
        self._add_ring_entries()
        self._add_silent_views(has_raft=product.has_raft)
        for node in observers:
            self._add_own_answers(node)
            self._add_leaders_records(node.view)
        self._settle_processes()
        first, last = self._readings[0], self._readings[-1]
        others = (member for member in members.keys() - set(listed) if member.status == "alive")
        return Cluster(
            product,
            self._directory.nodes,
            pool=self._majority_pool(),
            time=last.time,
            duration=last.time - first.time,
            terms=tuple(map(self._term_in, self._readings)),
            foreign_servers=tuple(member for member in others if member.raft_address),
            objects=objects,
        )

    # --- the records that name nodes --------------------------------------------------------------

    def _members(self) -> dict[Member, int]:
        """Return the distinct entries of all member lists with their side, the live ones first."""
        sides: dict[Member, int] = {}
        for number, side in enumerate(self._sides):
            for member in (member for view in side for member in view.members or ()):
                sides.setdefault(member, number)
        return dict(sorted(sides.items(), key=lambda item: item[0].status != "alive"))

    def _belongs(self, member: Member, own_ids: set[str]) -> bool:
        return not (member.pool and self._pool) or member.pool == self._pool or member.id in own_ids

    def _majority_pool(self) -> str:
        """Return the pool to which most Raft peers belong.

        The nodes that were read may be configured with the wrong pool, so their own is a fallback.
        """
        peers = self._sides[0][0].peers or ()
        pools = Counter(node.pool for node in self._directory.of_peers(peers, 0))
        majority = [pool for pool, count in pools.items() if count > len(peers) / 2]
        return next(filter(None, (*majority, self._pool, *(view.pool for view in self._views))), "")

    def _add_members(self, observers: Iterable[Node], members: dict[Member, int]) -> None:
        statuses: dict[Member, tuple[Key, Status]] = {}
        for member, side in members.items():
            node = self._directory.of_member(member, side)
            is_outdated = member.host != node.host
            status = "failed" if is_outdated and member.status == "alive" else member.status
            statuses[member] = node.key, status
            self._old_hosts |= {member.host} if is_outdated else set()
            self._alive |= {node.key} if status == "alive" else set()
        for node in observers:
            if (own := node.view.members) is not None:
                entries = [statuses[member] for member in own if member in statuses]
                entries.sort(key=lambda entry: entry[1] == "alive")  # The last one counts.
                self._directory.change(node, sees=dict(entries))

    def _add_peers(self) -> None:
        seen: set[Key] = set()
        for number, side in enumerate(self._sides):
            for node in self._directory.of_peers(side[0].peers or (), number):
                if node.process is not Process.RUNNING and node.key not in seen:
                    self._directory.change(node, side=number)
                seen.add(node.key)
        for peer in (peer for view in self._answered for peer in view.peers or ()):
            self._old_hosts.add(host_of(peer.address))

    def _add_clients(self) -> None:
        for client in (client for view in self._answered for client in view.clients or ()):
            node = self._directory.change(self._directory.of_client(client), is_down=client.is_down)
            if not client.is_down and not node.is_server:
                self._alive.add(node.key)

    def _add_ring_entries(self) -> None:
        """Assign each ring entry to its owner, even if another node has since overwritten it."""
        last = [entry for view in self._answered for entry in view.ring_entries or ()]
        healthy = {(entry.ring, entry.address) for entry in last if not entry.is_unhealthy}
        healthy_ids = {(entry.ring, entry.id) for entry in last if not entry.is_unhealthy}
        for entry in last:
            # A node that gets no updates sees healthy entries as unhealthy.
            if not entry.is_unhealthy or (entry.ring, entry.id) not in healthy_ids:
                is_replaced = entry.is_unhealthy and (entry.ring, entry.address) in healthy
                self._give(self._directory.of_entry(entry, is_replaced=is_replaced), entry)
        self._add_overwritten_entries(healthy_ids)

    def _add_overwritten_entries(self, current: set[tuple[str, str]]) -> None:
        views = [view for reading in self._readings[:-1] for view in reading.views]
        # A node that has started since the first reading may have taken over an entry.
        since_first = {member.host for view in self._readings[0].views for member in view.alive}
        for entry in (entry for view in views for entry in view.ring_entries or ()):
            host = host_of(entry.address)
            owners = self._directory.at(host) if host in since_first else []
            if len(owners) == 1 and not entry.is_unhealthy and (entry.ring, entry.id) in current:
                self._give(owners[0], entry)

    def _give(self, owner: Node, entry: RingEntry) -> None:
        if not any((own.ring, own.id) == (entry.ring, entry.id) for own in owner.entries):
            self._directory.change(owner, entries=(*owner.entries, entry))
        if not entry.is_unhealthy:
            self._alive.add(owner.key)

    def _add_silent_views(self, *, has_raft: bool) -> None:
        """Attach each failed request to its node. Add a node if the address should respond."""
        has_data = any(view.peers for view in self._answered)
        for view in self._views:
            if not view.has_answered and not self._attach(view):
                is_given = not view.is_discovered and not self._is_old(view.host)
                # Without a configuration, only the join lists name the servers.
                if is_given or (has_raft and not has_data):
                    self._add_stranger(view, is_server=has_raft and _is_direct(view.host))

    def _is_old(self, host: str) -> bool:
        return host in self._old_hosts and not self._directory.at(host)

    def _attach(self, view: NodeView) -> bool:
        """Store a failed request as the view of its node. Return whether that node is known."""
        # A host name usually starts with the name of its node.
        nodes = self._directory.at(view.host) or self._directory.named(view.host.split(".")[0])
        unasked = [node for node in nodes if not node.view.url]
        if unasked and not _is_other_port(view, nodes):
            self._directory.change(unasked[0], view=view)
            return True
        return bool(nodes) and view.is_discovered

    def _add_stranger(self, view: NodeView, *, is_server: bool) -> None:
        """Add a node of which only the address is known. It presumably has the usual ports."""
        ports = (node.raft_port for node in self._directory.nodes.values() if node.raft_address)
        address = f"{view.host}:{next(ports, '')}" if is_server else ""
        self._directory.add(
            view.name, view.host, view=view, is_server=is_server, raft_address=address
        )

    # --- what is known about each node ------------------------------------------------------------

    def _add_own_answers(self, node: Node) -> None:
        view, rings = node.view, dict[str, set[str]]()
        for entry in view.ring_entries or ():
            rings.setdefault(entry.ring, set()).add(entry.id)
        self._directory.change(
            node,
            receives_gossip=self._receives_gossip(view),
            missing_joins=_missing(view.join, view.members or (), view.host),
            missing_wan_joins=_missing(view.wan_join or (), view.wan_members or (), view.host),
            raft=self._raft_of(view),
            bootstrap_expect=None if view.raft is None else view.bootstrap_expect,
            known_servers=view.known_servers,
            rings={ring: frozenset(ids) for ring, ids in rings.items()},
            replication_factor=view.replication_factor,
        )

    def _receives_gossip(self, view: NodeView) -> bool | None:
        """Return the latest conclusive answer. An interval without a probe proves nothing."""
        views = (other for reading in reversed(self._readings) for other in reading.views)
        answers = (other.receives_gossip for other in views if _is_same_node(other, view))
        return next((answer for answer in answers if answer is not None), None)

    def _raft_of(self, view: NodeView) -> Raft:
        if (own := view.raft) is None:
            return Raft(leader=view.leader, peers=view.peers)
        raft = Raft(
            leader=view.leader,
            peers=view.peers,
            is_leader=own.is_leader,
            term=own.term,
            last_log=own.last_log,
            last_contact=own.last_contact,
            reaches_leader=view.reaches_leader,
            history=view.history,
            is_newcomer=own.is_newcomer,
        )
        leader = self._sides[self._side_of[view.url]][0]
        if leader is view or leader.raft is None or not leader.raft.is_leader:
            return raft
        (term, index), (leader_term, leader_index) = own.last_log, leader.raft.last_log
        first, previous = self._readings[:-1][:1], self._readings[-2:-1]
        # Within one reading, a busy leader may be far ahead only because it was read later.
        expected = _last_index(leader, previous) or leader_index - LAG_MAX
        return replace(
            raft,
            is_behind=term < leader_term or index < expected,
            is_stalled=_last_index(view, first) == index < _last_index(leader, first),
        )

    def _add_leaders_records(self, view: NodeView) -> None:
        """Add what Autopilot and the catalog say about other nodes."""
        unhealthy = view.autopilot.unhealthy_since if view.autopilot else {}
        for address, since in unhealthy.items():
            for node in self._directory.at(host_of(address)):
                if node.raft_address == address:
                    self._directory.change(node, unhealthy_for=self._readings[-1].time - since)
        for entry in view.catalog or ():
            for node in self._directory.named(entry.name):
                if node.side == self._side_of[view.url]:
                    self._directory.change(node, registration=entry)

    def _settle_processes(self) -> None:
        """Decide about the nodes that have not answered, and give each a name of its own."""
        has_lists = any(view.members for view in self._answered)
        # If there is a leader but no member list, nothing shows that a silent node is down.
        is_presumed_up = not has_lists and any(view.leader for view in self._answered)
        for node in list(self._directory.nodes.values()):
            if node.process is Process.RUNNING:
                continue
            if node.key in self._alive or is_presumed_up:
                self._directory.change(node, process=Process.UNREAD)
                continue
            is_name_taken = self._directory.named(node.name)[0].key != node.key
            self._directory.change(
                node,
                process=Process.HUNG if node.view.contact == "hung" else Process.SILENT,
                name=node.host if is_name_taken else node.name,
            )

    def _term_in(self, reading: Reading) -> tuple[str, int] | None:
        for view in reading.views:
            is_ours = any(_is_same_node(view, own) for own in self._sides[0])
            if view.raft and view.raft.is_leader and is_ours:
                return view.raft_address, view.raft.term
        return None


def _is_same_node(one: NodeView, other: NodeView) -> bool:
    """Return whether two views from different readings are of the same node.

    IDs are preferred to URLs, because the URL of a load balancer can lead to any node.
    """
    if one.id and other.id:
        return (one.id, one.host) == (other.id, other.host)
    return one.url == other.url


def _is_direct(host: str) -> bool:
    """Return whether a host is a node's own address, and not a name or the end of a tunnel."""
    return is_ip(host) and host not in ("127.0.0.1", "::1")


def _is_other_port(view: NodeView, neighbours: Sequence[Node]) -> bool:
    """Return whether an address may belong to any of several nodes on one host."""
    raft_addresses = {node.raft_address for node in neighbours}
    if len(raft_addresses) == 1 and all(raft_addresses):  # Only one of them can be running.
        return False
    return len({node.port for node in neighbours}) > 1 and view.name not in (
        node.name for node in neighbours
    )


def _last_index(view: NodeView, readings: Sequence[Reading]) -> int:
    """Return the index of a server's last log entry in an earlier reading; 0 if it is unknown."""
    same = (other for reading in readings for other in reading.views if _is_same_node(other, view))
    return next((other.raft.last_log[1] for other in same if other.raft), 0)


def _missing(addresses: Iterable[str], members: Iterable[Member], own: str) -> tuple[str, ...]:
    """Return the IP addresses of a join list at which no member is alive."""
    alive = {own, *(member.host for member in members if member.status == "alive")}
    return tuple(text for text in addresses if is_ip(text) and host_of(text) not in alive)


def is_ip(address: str) -> bool:
    """Return whether an address names its host by an IP address."""
    try:
        ipaddress.ip_address(host_of(address))
    except ValueError:
        return False
    return True
