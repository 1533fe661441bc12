"""Answers the questions of `sim/gossip_rest.py` from the tables of a modelled pool."""

import math
from collections.abc import Callable, Collection, Iterator

import numpy as np

from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.joins import reconnect_rate
from swimnomad.sim.gossip_rest import Activity, Differences, GossipPart, removal
from swimnomad.sim.model.arrays import Ints, Mask, Records, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.lists import blocks
from swimnomad.sim.model.loops import kinds, layout
from swimnomad.sim.rest import LONG_WAIT, Calm, Unrest

_ROUTINE = (
    *(kinds.ALARM, kinds.SWEEP, kinds.REVISIT, kinds.HEARTBEAT, kinds.REJOIN_SEEDS),
    *(kinds.OWN_GOSSIP_TICK, kinds.OWN_PROBE_TICK, kinds.RELAY_ACK, kinds.RELAY_NACK),
    # These stay in the heap when they are obsolete, so their rounds and views are read instead.
    *(kinds.PROBE_TIMEOUT, kinds.PROBE_DEADLINE, kinds.SUSPICION_TIMEOUT),
)
"""The timers that need no wait."""
_LIVE = 1 << layout.LISTED_ALIVE | 1 << layout.LISTED_LEAVING


class ModelGossip(GossipPart):
    """The gossip of a modelled cluster. `numbers_of` returns the numbers of some named members."""

    def __init__(
        self, cluster: ModelCluster, numbers_of: Callable[[Collection[str]], Ints]
    ) -> None:
        self._cluster, self._numbers_of = cluster, numbers_of
        self._tables, self._lists, self._members = cluster.tables, cluster.lists, cluster.members
        self._settings = cluster.tables.pool.settings

    @property
    def now(self) -> float:
        return self._cluster.now

    @property
    def round_trip(self) -> float:
        return self._settings.round_trip_max

    def _sides(self, calm: Calm) -> list[Ints]:
        if calm.sides is None:
            return [side for side in [where(self._cluster.is_running)] if len(side)]
        return [self._numbers_of(side) for side in calm.sides]

    def _mask(self, members: Ints) -> Mask:
        mask = np.zeros(self._cluster.capacity, np.bool_)
        mask[members] = True
        return mask

    def table_size(self) -> int:
        return int(self._members["listed"].max(where=self._cluster.is_running, initial=1))

    def configs(self) -> Collection[SerfConfig]:
        counts = np.bincount(self._members["tuning"][self._cluster.is_running])
        return [self._cluster.tunings[number] for number in where(counts > 0)]

    def is_starved(self) -> bool:
        return bool((self._cluster.peers["life"] == layout.STARVED).any())

    # --- each member by itself --------------------------------------------------------------------

    def activity(self, calm: Calm) -> Activity:
        activity, members = Activity(), self._members
        timers = self._timers()
        for side in self._sides(calm):
            is_inside = self._mask(side)
            activity.queued += self._queued(side[self._cluster.peers["has_news"][side]])
            activity.suspicions += self._lists.count_suspicions(side)
            unhealthy = side[members["health"][side] > 0]
            activity.health += int(members["health"][unhealthy[self._has_peers(unhealthy)]].sum())
            activity.joining += self._joining(side, is_inside)
            # A connection across a partition is retried in vain.
            is_futile = (timers["kind"] == kinds.SYN_AGAIN) & ~is_inside[timers["target"]]
            times = timers["deadline"][is_inside[timers["member"]] & ~is_futile]
            rounds = members["round"]["deadline"][side[members["is_probing"][side]]]
            activity.next_timer = min(activity.next_timer, *times, *rounds[:1], math.inf)
        heap = self._heap(layout.INPUT_HEAP)
        # The request of a routine push/pull arrives only after its handshake.
        late = heap["time"][heap["time"] > self.now + 2 * self.round_trip]
        activity.next_timer = float(late.min(initial=activity.next_timer))
        return activity

    def _has_peers(self, members: Ints) -> Mask:
        statuses = self._members["statuses"][members]
        has_peers: Mask = statuses[:, layout.LISTED_ALIVE] + statuses[:, layout.LISTED_LEAVING] > 1
        return has_peers

    def _queued(self, members: Ints) -> int:
        """Return the messages that members can send. The heartbeats of a ring are routine."""
        senders = members[self._has_peers(members)]
        lanes = self._members["lanes"]["length"][senders]
        queued = lanes[:, : kinds.USER_EVENT if self._settings.heartbeat_period else None].sum()
        return int(queued + self._members["backlog"]["depth"][senders].sum())

    def _joining(self, side: Ints, is_inside: Mask) -> int:
        timers = self._members["timers"]
        count = np.count_nonzero(timers[side, layout.REJOIN_TIMER] < layout.NEVER)
        for member in side[timers[side, layout.JOIN_TIMER] < layout.NEVER].tolist():
            its = self._tables.pool.members[member]
            count += its.has_joined or any(is_inside[its.seeds[: its.seed_count]])
        return int(count)

    def _heap(self, which: int) -> Records:
        return self._tables.heap(which)[: self._cluster.state.heap_lengths[which]]

    def _timers(self) -> Records:
        """Return a copy of the timers that are not routine, each with its time as `deadline`."""
        events, heap = self._tables["events"], self._heap(layout.TIMER_HEAP)
        numbers, times, found = heap["event"], heap["time"], [events[:0]]
        while len(numbers):
            is_wanted = ~np.isin(events["kind"][numbers], _ROUTINE)
            found.append(events[numbers[is_wanted]])
            found[-1]["deadline"] = times[is_wanted]
            numbers = events["next"][numbers]
            times, numbers = times[numbers != layout.NO_EVENT], numbers[numbers != layout.NO_EVENT]
        timers: Records = np.concatenate(found)
        timers["target"][timers["kind"] != kinds.SYN_AGAIN] = 0
        return timers

    # --- the member lists -------------------------------------------------------------------------

    def differences(self, calm: Calm) -> Differences:
        found, lives = Differences(), self._cluster.peers["life"]
        in_flux = self._lists.in_flux()
        for side in self._sides(calm):
            # A stopped member settles only once no list has it as live.
            outside = where(~self._mask(side) & (in_flux | (lives != layout.STOPPED)))
            listings = self._count_listings(side, outside, _LIVE)
            found.paused += int(listings[lives[outside] == layout.PAUSED].sum())
            found.unreachable += int(listings[lives[outside] != layout.PAUSED].sum())
            self._compare(side, outside[in_flux[outside]], found)
        if found != Differences() and self.period > LONG_WAIT:
            timers = self._members["timers"][self._cluster.is_running, layout.PUSH_PULL_TIMER]
            found.next_push_pull = float(timers.min())
        return found

    def _count_listings(self, observers: Ints, subjects: Ints, statuses: int) -> Ints:
        """Return how many observers list each subject with one of these status bits."""
        others = np.full(len(subjects), 0xFF & ~statuses, np.uint8)
        return self._lists.count_other(observers, subjects, others)

    def _compare(self, side: Ints, gone: Ints, found: Differences) -> None:
        """Count the differences within each pool of a side. `gone` are subjects outside of it."""
        pools, wrong = self._pools(side)
        found.misjudged += wrong + self._refutable(side)
        subjects, slots = self._tables["subjects"], self._cluster.peers["slot"]
        if self._settings.has_serf:
            listed = subjects["listed"][slots[gone]]
            is_mixed = listed[:, [layout.LISTED_FAILED, layout.LISTED_LEFT]].all(axis=1)
            for slot in slots[gone[is_mixed]]:
                found.departures += self._lacking(
                    side, pools, slot, layout.LISTED_FAILED, layout.LISTED_LEFT
                )
            is_recent = (
                self._cluster.state.newest_event - subjects["ltime"] < self._settings.event_buffer
            )
            for slot in where(subjects["is_used"] & (subjects["size"] > 0) & is_recent):
                found.news += self._lacking(side, pools, slot, layout.NOT_RECEIVED, layout.RECEIVED)

    def _pools(self, side: Ints) -> tuple[Ints, int]:
        """Return the pool of each member of a side, and the entries that contradict those pools.

        A pool is named after the first member that the gossip layers of its members have as live.
        All of them know the members that have settled alike, so the first of those stands for all.
        """
        slots, no_member = self._cluster.peers["slot"], self._cluster.capacity
        tracked, settled = side[slots[side] != layout.NO_SLOT], side[slots[side] == layout.NO_SLOT]
        has_roster, ranks = self._members["has_roster"][side], self._tables.views["rank"]
        pools = np.full(no_member, no_member)
        for rows, block in blocks(ranks, side, slots[tracked]):
            pools[rows] = np.where(_is_live(block), tracked, no_member).min(axis=1)
        wrong = 0
        if len(settled):
            pools[side[has_roster]] = np.minimum(pools[side[has_roster]], settled[0])
            wrong += int(np.count_nonzero(has_roster != (pools[side] == pools[settled[0]])))
        for rows, block in blocks(ranks, side, slots[tracked]):
            wrong += int(np.count_nonzero(_is_live(block) != (pools[rows, None] == pools[tracked])))
        return pools[side], wrong

    def _refutable(self, side: Ints) -> int:
        """Return the entries that list a running member as leaving or pruned, and can be repaired.

        In Serf, only a newer join can end a leave.
        """
        slots, count = self._cluster.peers["slot"], 0
        subjects = self._tables["subjects"][slots[side]]
        is_doubted = subjects["is_pruned"] | (subjects["listed"][:, layout.LISTED_LEAVING] > 0)
        for slot in slots[side[is_doubted & (slots[side] != layout.NO_SLOT)]]:
            statuses = self._tables.cells["status"][side, slot]
            is_wrong = _is_live(self._tables.views["rank"][side, slot])
            is_wrong &= statuses != layout.LISTED_ALIVE
            if not self._settings.is_safe:
                ltimes = self._tables.intents["stamp"][side, slot] >> layout.INTENT_BITS
                is_wrong &= (statuses == layout.LISTED_LEAVING) & (ltimes < ltimes.max())
            count += int(np.count_nonzero(is_wrong))
        return count

    def _lacking(self, side: Ints, pools: Ints, slot: int, before: int, after: int) -> int:
        """Return the members whose status is `before`, although one in their pool has `after`."""
        statuses = self._tables.cells["status"][side, slot]
        return int(np.isin(pools[statuses == before], pools[statuses == after]).sum())

    def reconnects(self, calm: Calm) -> tuple[float, float]:
        rate, settings, slots = 0.0, self._settings, self._cluster.peers["slot"]
        for side in self._sides(calm) if settings.reconnect_interval else ():
            subjects = side[self._lists.count_listing(side, layout.LISTED_FAILED) > 0]
            for rows, block in blocks(self._tables.cells["status"], side, slots[subjects]):
                counts = np.count_nonzero(block == layout.LISTED_FAILED, axis=1)
                rate += sum(count * self._rate_of(one) for one, count in _nonzero(rows, counts))
        if not (rate and settings.reconnect_interval > LONG_WAIT):
            return rate, -math.inf
        timers = self._members["timers"][self._cluster.is_running, layout.RECONNECT_TIMER]
        return rate, float(timers.min())

    def _rate_of(self, member: int) -> float:
        statuses = self._tables.pool.members[member].statuses
        present = statuses[layout.LISTED_ALIVE] + statuses[layout.LISTED_LEAVING]
        interval = self._settings.reconnect_interval
        return reconnect_rate(interval, statuses[layout.LISTED_FAILED], present)

    def removals(self) -> Iterator[Unrest]:
        statuses, is_running = self._members["statuses"], self._cluster.is_running
        for name, status in (("failed", layout.LISTED_FAILED), ("left", layout.LISTED_LEFT)):
            count = int(statuses[:, status].sum(where=is_running))
            yield from removal(name, self._cluster.config, count)


def _is_live(ranks: Ints) -> Mask:
    is_live: Mask = (ranks > 0) & (ranks & layout.STATE <= layout.SUSPECT)
    return is_live


def _nonzero(members: Ints, counts: Ints) -> Iterator[tuple[int, int]]:
    return zip(members[counts > 0].tolist(), counts[counts > 0].tolist(), strict=True)
