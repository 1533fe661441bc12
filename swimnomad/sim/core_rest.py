"""Answers the questions of `gossip_rest.py` from the cores and the timers of a world's hosts."""

import math
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping

from msgspec.structs import replace

from swimnomad.base.names import Address, address_at
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.joins import reconnect_rate
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.timers import ROUTINE_TIMERS, ReconnectTick
from swimnomad.protocol.swim import timers
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.sim import differences
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.cores import serf_node
from swimnomad.sim.gossip_rest import Activity, Differences, GossipPart, removal
from swimnomad.sim.host import Host
from swimnomad.sim.rest import LONG_WAIT, Calm, Unrest

_ROUTINE = frozenset((*ROUTINE_TIMERS, timers.ProbeTimeout, timers.RelayTimeout))
"""The timers that need no wait. A probe also has a `ProbeDeadline`, which is looked at."""


class _Side:
    """Running nodes that reach each other."""

    def __init__(self, hosts: Collection[Host]) -> None:
        self.nodes = {host: serf_node(host.core) for host in hosts}
        self.at = {host.address: node for host, node in self.nodes.items()}
        self.ips = {host.address.host for host in hosts}

    def owner_of(self, entry: NodeEntry | None) -> SerfNode | None:
        """Return the node that would answer a probe of an entry."""
        node = self.at.get(entry.address) if entry else None
        return node if entry and node and node.name == entry.name else None


class CoreGossip(GossipPart):
    """The gossip of a cluster whose links are set up."""

    def __init__(self, cluster: SimCluster) -> None:
        self._world, self._unjoined = cluster.world, cluster.unjoined
        self._configs: dict[Host, tuple[int, SerfConfig]] = {}
        """The settings of each host's latest process, with the number of that process."""
        self._distinct: list[SerfConfig] = []

    @property
    def now(self) -> float:
        return self._world.now

    @property
    def round_trip(self) -> float:
        # Over TCP, each packet takes a handshake first.
        return self._world.longest_delay * (6 if self._world.network.send_over_tcp else 2)

    def _running(self) -> list[Host]:
        return [one for one in self._world.hosts.values() if one.is_running and not one.is_paused]

    def _sides(self, calm: Calm) -> Iterator[_Side]:
        running = self._running()
        if calm.sides is None:
            yield _Side(running)
        for names in calm.sides or ():
            yield _Side([host for host in running if host.name in names])

    def table_size(self) -> int:
        return max((len(serf_node(host.core).table) for host in self._running()), default=1) or 1

    def configs(self) -> Collection[SerfConfig]:
        return list({id(one): one for one in map(self._config_of, self._running())}.values())

    def _config_of(self, host: Host) -> SerfConfig:
        """Return a host's settings without its identity, as an object that equal hosts share."""
        boots, config = self._configs.get(host, (0, None))
        if config is None or boots != host.boots:
            own = serf_node(host.core).config
            config = replace(own, swim=replace(own.swim, name="", meta=b""), tags={})
            if config not in self._distinct:
                self._distinct.append(config)
            config = self._distinct[self._distinct.index(config)]
            self._configs[host] = host.boots, config
        return config

    def is_starved(self) -> bool:
        return any(host.is_impaired for host in self._running())

    # --- each node by itself ----------------------------------------------------------------------

    def activity(self, calm: Calm) -> Activity:
        activity = Activity()
        if self.now <= (arrival := self._world.network.delayed_until + self.round_trip):
            activity.next_timer = arrival
        for side in self._sides(calm):
            for host, node in side.nodes.items():
                self._add_timers(activity, host, side, calm.since)
                if (queued := _queued(node)) and node.swim.has_gossip_targets():
                    activity.queued += queued
                if node.swim.live_count > 1:
                    activity.health += node.swim.health_score
                seeds = (self._world.hosts[name] for name in self._unjoined.get(host.name, ()))
                activity.joining += node.joins.is_rejoining or any(
                    seed is not host and seed in side.nodes for seed in seeds
                )
        return activity

    def _add_timers(self, activity: Activity, host: Host, side: _Side, since: float) -> None:
        """Count a node's suspicions, and find its timers that are not routine.

        A probe is routine if its target can answer, and if it has started after `since`. An earlier
        probe or connection may have lost a packet, or carry an outdated state.
        """
        swim = side.nodes[host].swim
        for setting in host.timers:
            if type(timer := setting.timer) in _ROUTINE:
                continue
            due = host.world_time(setting.at)
            match timer:
                case timers.SuspicionTimeout(name):
                    activity.suspicions += side.owner_of(swim.table.get(name)) is not None
                    continue
                case timers.ProbeDeadline() if due - swim.config.probe_interval > since:
                    if side.owner_of(swim.probe_target):
                        continue
                case timers.StreamDeadline(stream):
                    end = host.streams.get(stream)
                    is_reachable = end is not None and end.remote.host in side.ips
                    if not is_reachable or due - swim.config.tcp_timeout > since:
                        continue
                    due = self.now  # It can finish at any time.
                case _:
                    pass
            activity.next_timer = min(activity.next_timer, due)

    # --- the member lists -------------------------------------------------------------------------

    def differences(self, calm: Calm) -> Differences:
        found, hosts = Differences(), self._world.hosts.values()
        paused = {serf_node(host.core).name for host in hosts if host.is_running and host.is_paused}
        for side in self._sides(calm):
            owners = {node.name: node for node in side.nodes.values()}
            unvisited = dict(side.at)
            while unvisited:
                pool = _take_pool(unvisited, side, paused, found)
                _compare_pool(pool, owners, paused, found)
        if found != Differences() and self.period > LONG_WAIT:
            found.next_push_pull = min(host.due(timers.PushPullTick()) for host in self._running())
        return found

    def reconnects(self, calm: Calm) -> tuple[float, float]:
        rate, due = 0.0, math.inf
        for side in self._sides(calm):
            for host, node in side.nodes.items():
                table, interval = node.table, node.config.reconnect_interval
                failed = (node.members[name] for name in table.failed) if interval else ()
                peers = (side.at.get(address_at(member.ip, member.port)) for member in failed)
                if count := sum(not _lists_as_live(node, peer) for peer in peers if peer):
                    rate += count * reconnect_rate(
                        interval, table.failed_count, table.present_count
                    )
                    is_far = interval > LONG_WAIT and host.due(ReconnectTick()) < math.inf
                    due = min(due, host.due(ReconnectTick()) if is_far else -math.inf)
        return rate, due

    def removals(self) -> Iterator[Unrest]:
        by_config: dict[int, list[Host]] = defaultdict(list)
        for host in self._running():
            by_config[id(self._config_of(host))].append(host)
        for hosts in by_config.values():
            config = self._config_of(hosts[0])
            timeouts = {"failed": config.reconnect_timeout, "left": config.tombstone_timeout}
            for status, timeout in timeouts.items():
                times = [
                    host.world_time(since + timeout)
                    for host in hosts
                    for since in _departure_times(serf_node(host.core), status)
                ]
                yield from removal(status, config, len(times), min(times, default=math.inf))


def _queued(node: SerfNode) -> int:
    """Return the messages that a node has yet to send. The heartbeats of a ring are routine."""
    count = node.swim.queue_length
    if node.speaks_serf:
        queues = node.queues
        return count + len(queues.intents) + len(queues.events) + len(queues.queries)
    return count + (node.updates.unsent if node.updates and not node.updates.has_ring else 0)


def _lists_as_live(node: SerfNode, peer: SerfNode) -> bool:
    entry = node.swim.table.get(peer.name)
    return entry is not None and entry.is_live and entry.address == peer.swim.address


def _departure_times(node: SerfNode, status: str) -> Iterator[float]:
    """Yield the local times since which a node lists members as `failed`, or as `left`."""
    for name in node.table.failed if status == "failed" else node.table.left:
        if (since := node.members[name].leave_time) is not None:
            yield since


def _take_pool(
    unvisited: dict[Address, SerfNode], side: _Side, paused: Collection[str], found: Differences
) -> list[SerfNode]:
    """Remove a node and those that it has as live from `unvisited`, and count its wrong entries."""
    first = unvisited.pop(next(iter(unvisited)))
    pool = [first]
    for entry in first.swim.table:
        if not entry.is_live or entry is first.swim.own:
            continue
        if side.owner_of(entry) is None:
            _count_silent(entry.name, paused, found)
        elif entry.address in unvisited:
            pool.append(unvisited.pop(entry.address))
        else:  # That node is in the pool of another, which does not have this one as live.
            found.misjudged += 1
    return pool


def _count_silent(name: str, paused: Collection[str], found: Differences) -> None:
    if name in paused:
        found.paused += 1
    else:
        found.unreachable += 1


def _compare_pool(
    pool: list[SerfNode],
    owners: Mapping[str, SerfNode],
    paused: Collection[str],
    found: Differences,
) -> None:
    """Count how the nodes of a pool differ from its first one."""
    first, *others = pool
    access, updates = differences.access_of(first), differences.updates_of(first)
    for node in others:
        for name, kind in differences.differing_members(first, node, owners):
            if name not in owners:
                _count_silent(name, paused, found)
            elif kind == "status":
                found.misjudged += 1
            elif kind == "news":
                found.news += 1
            else:
                found.versions += 1
        found.news += differences.access_of(node) != access
        found.versions += differences.updates_of(node) != updates
    if first.speaks_serf:
        found.departures += differences.disputed_departures(pool)
        found.news += differences.missed_events(pool)
        found.versions += not differences.agree_on_ltimes(pool)
