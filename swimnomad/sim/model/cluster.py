"""A modelled cluster: the commands that change it, and its clock.

The exact simulator passes bytes through the real protocol core. The model applies the same rules to
small structs, and stores only the views that differ. Its timeouts and limits come from the core;
nothing is fitted to measurements.

`docs/explanation/scale.md` lists what is not modelled and compares it with the exact simulator.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import partial

import numpy as np

from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.sim.model.arrays import Ints, Mask, Records
from swimnomad.sim.model.compiler import compiled_loops
from swimnomad.sim.model.lists import ModelLists
from swimnomad.sim.model.loops import dispatch, kinds, layout
from swimnomad.sim.model.loops.lifecycle import FIRST_RANK
from swimnomad.sim.model.loops.schedule import MULTIPLIER, WORD, schedule, wake_ticker
from swimnomad.sim.model.loops.views import rules_for, tuning_of
from swimnomad.sim.model.network import LOCAL_LINK, ModelLink, ModelNetwork, Topology
from swimnomad.sim.model.settings import JoinRules, MessageSizes, store_settings, store_tunings
from swimnomad.sim.model.tables import Tables
from swimnomad.sim.model_limits import MEMBERS_MAX, MEMBERS_MIN, TUNINGS_MAX, check_settings
from swimnomad.sim.tcp_packets import TcpSettings

BLOCKS = 1024
"""The groups of neighbours that get successive phases, so that ticks read contiguous memory. Peers
are picked at random, so being neighbours has no other effect."""
UPTIME = 86_400.0
"""Seconds within which the members of a converged pool have started."""
JOINED_AT = 1


class ModelCluster:
    """One deterministic run of the model. Members are numbered in the order in which they start.

    Args:
        count: Number of members that are running and converged at the start.
        config: The settings of all members that are not given others.
        seed: Random seed.
        capacity: Number of members that the run can ever have; `count` by default.
        has_serf: Whether the members send intents and user events.
        paths: A single link or a regional topology.
        sizes: Message sizes, or None for the defaults.
        joins: How members join, or None for the defaults.
        tcp: The transport settings if probes and gossip use TCP; None for UDP.

    Attributes:
        tunings: The distinct settings of the members; see `Member.tuning`.
        listeners: Functions that are called with each batch of new rows in the log.

    Raises:
        UsageError: If the size or a setting is out of range.
    """

    def __init__(
        self,
        count: int,
        config: SerfConfig,
        seed: int,
        *,
        capacity: int = 0,
        has_serf: bool = True,
        paths: Topology | ModelLink = LOCAL_LINK,
        sizes: MessageSizes | None = None,
        joins: JoinRules | None = None,
        tcp: TcpSettings | None = None,
    ) -> None:
        self.capacity = capacity = capacity or count
        if not MEMBERS_MIN <= capacity <= MEMBERS_MAX:
            raise UsageError(f"expected {MEMBERS_MIN} to {MEMBERS_MAX} members, got {capacity}")
        check_settings(config.swim, capacity)
        self.config = config
        self.tables = tables = Tables()
        self.state = tables.pool.state
        tables.pool.settings.capacity = capacity
        store_settings(
            tables, config, sizes or MessageSizes(), joins or JoinRules(), has_serf=has_serf
        )
        self.tunings = [config]
        store_tunings(tables, self.tunings)
        self.network = ModelNetwork(tables, paths, tcp)
        self.peers: Records = tables.allocate("peers", capacity)
        self.members: Records = tables.allocate("members", capacity)
        tables.allocate("settled", capacity)
        tables.allocate("carriers", capacity)
        tables.allocate("throttles", capacity)
        tables.allocate("parked", 2 * capacity)
        self.lists = ModelLists(tables)
        self.listeners: list[Callable[[Records], None]] = []
        compiled = compiled_loops()
        self._advance: Callable[[float], bool] = (
            partial(compiled, tables.address)
            if compiled
            else partial(dispatch.advance, tables.pool)
        )
        self._open(count, np.random.Generator(np.random.SFC64(seed)))

    @property
    def now(self) -> float:
        """Seconds since the start."""
        return self.state.now

    @property
    def is_running(self) -> Mask:
        """Which members are running and not paused."""
        is_running: Mask = np.isin(self.peers["life"], (layout.RUNNING, layout.STARVED))
        return is_running

    @property
    def is_live(self) -> Mask:
        """Which members are running or paused."""
        is_live: Mask = self.peers["life"] != layout.STOPPED
        return is_live

    def depths(self, queue: int) -> Ints:
        """Return the depth of one kind of queue on each member."""
        # Adding whole columns is several times faster than summing each short row.
        lanes = self.members["lanes"]["length"].T[2 * queue : 2 * queue + 2]
        depths: Ints = sum(lanes, np.zeros(self.capacity, int))
        return depths + self.members["backlog"]["depth"] if queue == layout.BROADCASTS else depths

    def run_until(self, time: float, must_stop: Callable[[], object] | None = None) -> bool:
        """Advance to `time` and return True, unless `must_stop` is true after a leave has ended.

        Raises:
            TooManySubjects: If too many members are in flux for the run to continue.
        """
        while not self._advance(max(time, self.now)):
            self.flush()
            self.tables.reserve()
            self.state.must_return = False
            if must_stop is not None and must_stop():
                return False
        self.flush()
        return True

    def flush(self) -> None:
        """Pass the new rows of the log to the listeners."""
        if length := self.state.log_length:
            self.state.log_length = 0
            rows = self.tables["log"][:length]
            for listener in self.listeners:
                listener(rows)

    def start(self, member: int, seeds: Sequence[int], snapshot: int = layout.NO_SNAPSHOT) -> None:
        """Start a stopped member or the next new one, which joins each of `seeds` in turn."""
        its = self.tables.pool.members[member]
        its.seeds[: len(seeds)], its.seed_count = seeds, len(seeds)
        self.command(kinds.START, [member], snapshot)

    def tune(self, members: Sequence[int], config: SerfConfig) -> None:
        """Give other settings to members that are stopped, or that have not run yet.

        Only the settings in a `Tuning`, and those from which the `Rules` follow, have an effect.

        Raises:
            UsageError: If a setting is out of range, or there are too many combinations.
        """
        if config not in self.tunings:
            check_settings(config.swim, self.capacity, self.config.swim)
            if len(self.tunings) == TUNINGS_MAX:
                raise UsageError(f"the model supports {TUNINGS_MAX} combinations of settings")
            self.tunings.append(config)
            store_tunings(self.tables, self.tunings)
            self.tables.reserve()
        self.members["tuning"][members] = self.tunings.index(config)
        peers = self.tables.pool.peers
        self.command(kinds.RETUNE, (one for one in members if peers[one].life != layout.STOPPED))

    def tuning_of(self, member: int) -> layout.Tuning:
        """Return the settings of a member."""
        return tuning_of(self.tables.pool, member)

    def pass_address(self, stopped: int, new: int) -> None:
        """Let a member that is about to start get all that is sent to a stopped one."""
        self.tables.pool.carriers[stopped].heir = new

    def starve(self, member: int, delay: Latency) -> None:
        """Delay each input and timer of a member by a random time, until `feed`."""
        self.feed(member)
        its = self.tables.pool.throttles[member]
        self.network.store_delay(delay, its.delay)
        its.quota = 0.0
        self.command(kinds.STARVE, [member])

    def limit_cpu(self, member: int, quota: float, period: float) -> None:
        """Limit a member to `quota` CPU seconds in each `period`, until `feed`."""
        self.feed(member)
        its = self.tables.pool.throttles[member]
        its.quota, its.period = quota, period
        self.command(kinds.STARVE, [member])

    def feed(self, member: int) -> None:
        """End a member's starvation or CPU limit, and let it handle all that has waited."""
        self.command(kinds.FEED, [member])

    def has_queued(self, member: int, kind: int, subject: int) -> bool:
        """Return whether a member has a message of one type about a subject in its queues."""
        pool = self.tables.pool
        slot, end = pool.peers[subject].slot, pool.members[member].lanes[kind].end
        return slot != layout.NO_SLOT and slot in self.tables.entries(kind)["slot"][member, :end]

    def kill(self, members: Iterable[int]) -> None:
        """Stop the processes of members at once."""
        self.command(kinds.STOP, members)

    def pause(self, members: Iterable[int]) -> None:
        """Pause running members, deferring their timers and queueing their input."""
        self.command(kinds.PAUSE, members)

    def resume(self, members: Iterable[int]) -> None:
        """Resume paused members."""
        self.command(kinds.RESUME, members)

    def leave(self, members: Iterable[int]) -> None:
        """Start the graceful leave of members. They keep running until they are killed."""
        self.command(kinds.LEAVE, members)

    def have_left(self, members: Ints | int) -> Mask:
        """Return which of some members have finished their leave."""
        have_left: Mask = self.members["leave_phase"][members] == layout.HAS_LEFT
        return have_left

    def send_event(
        self, member: int, number: int, size: int, savings: tuple[float, float] = (0, 0)
    ) -> None:
        """Broadcast the user event with this number, which takes `size` bytes of a packet.

        `savings` are the bytes that compression saves if it is alone, and if it follows others.
        """
        self.state.event_savings[:] = savings
        self.command(kinds.SEND_EVENT, [member], size, number)

    def count_members(self, zones: Ints) -> None:
        """Count the traffic of each member from now on, in the table `sent_by`."""
        self.tables.allocate("sent_by", self.capacity)
        self.tables.allocate("zones", self.capacity)[:] = zones
        self.tables.pool.settings.counts_members = True

    def command(self, kind: int, members: Iterable[int], value: int = 0, target: int = 0) -> None:
        """Let the loops handle one of the commands in `layout.py` for each of some members."""
        for member in members:
            event = schedule(self.tables.pool, self.now, kind, member)
            event.value, event.target = value, target
            while not self._advance(self.now):
                self.flush()
                self.tables.reserve()
                self.state.must_return = False

    def _open(self, count: int, rng: np.random.Generator) -> None:
        """Start the tickers, and the first `count` members as a pool that has long been running."""
        tables, state, pool = self.tables, self.state, self.tables.pool
        state.random = int(rng.integers(1, MULTIPLIER * WORD - 1))
        state.samples[:] = rng.integers(WORD, size=layout.SAMPLES_AHEAD).tolist()
        state.worker = layout.NO_MEMBER
        state.unused_event = state.latest.event = layout.NO_EVENT
        state.flights_due, state.cut_ended = layout.NEVER, -layout.NEVER
        self.peers["slot"] = layout.NO_SLOT
        tables.allocate("alarms", self.capacity)["time"] = layout.NEVER
        for kind, ticker in enumerate(state.tickers):
            ticks = tables.allocate("ticks", self.capacity, kind)
            blocks = np.array_split(np.arange(self.capacity), min(self.capacity, BLOCKS))
            ticks["member"] = np.concatenate([blocks[one] for one in rng.permutation(len(blocks))])
            ticks["phase"] = np.sort(rng.random(self.capacity)) * ticker.interval
            wake_ticker(pool, kind)
        if count:
            self._converge(count, rng)
        tables.reserve(subjects=1)
        schedule(pool, 0.0, kinds.SWEEP, 0)
        self.command(kinds.CONVERGE, [0])

    def _converge(self, count: int, rng: np.random.Generator) -> None:
        self.state.count = self.state.live = self.state.settled_live = count
        self.peers["life"][:count] = layout.RUNNING
        first = self.tables.pool.members[0]
        first.known = first.listed = first.statuses[layout.LISTED_ALIVE] = count
        first.has_roster = first.has_joined = first.has_waited = True
        first.clock, first.event_clock = JOINED_AT + 1, 1
        first.timers[:] = [layout.NEVER] * layout.TIMERS
        settled = self.tables["settled"][:count]
        settled["rank"], settled["ltime"] = FIRST_RANK, JOINED_AT
        settled["status"] = layout.LISTED_ALIVE
        members = self.members[:count]
        rows = members.view(np.uint8).reshape(count, -1)  # Much faster than copying by field.
        rows[1:] = rows[0]
        members["started"] = -UPTIME * rng.random(count)
        if wait := rules_for(self.tables.pool, 0, count).push_pull_interval:
            alarms = self.tables["alarms"]["time"][:count] = wait * rng.random(count)
            members["timers"][:, layout.PUSH_PULL_TIMER] = alarms
