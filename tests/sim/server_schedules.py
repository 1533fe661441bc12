"""Seeded random fault schedules for simulated Raft servers.

    python -m tests.sim.server_schedules FIRST COUNT

runs many schedules in one process, checks the Raft invariants after each step and prints
statistics. A failure names the seed; `run_schedule(seed)` repeats it.
"""

from __future__ import annotations

import random
import sys
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Any

import msgspec

from swimnomad.base.faults import Latency
from swimnomad.errors import OperationError, UsageError
from swimnomad.nomad.interfaces.raft_api import DEADLINE_GRACE, RaftPeer
from swimnomad.nomad.state.commands import Written
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.serf.inputs import ForceLeave
from swimnomad.scenario.backends.sim.junk_sender import JunkSender
from swimnomad.sim.cluster import NodeSpec
from swimnomad.sim.network import Link
from swimnomad.sim.servers.server import SimServer
from swimnomad.sim.servers.settings import RaftSettings
from tests.sim.server_regions import Region

SETTINGS = RaftSettings(
    multiplier=0.3,
    limits={
        "append_entries_max": 4,
        "appends_in_flight_max": 3,
        "heartbeats_in_flight_max": 4,
        "snapshot_interval": 1.0,
        "snapshot_threshold": 12,
        "trailing_entries": 4,
        "apply_entries_max": 5,
    },
)
"""Fast elections and small limits, so that a short run reaches every limit."""
CONVERGENCE_SECONDS = 90.0
"""Convergence limit after faults end; the leader reconciles its peers every 60 s."""
LOOK_INTERVAL = 0.1
WAKE_TIME = 1.0
"""Time in seconds for a resumed leader to learn that it was deposed."""
SERVERS_MAX = 7
PATIENCE = (0.1, 0.3, 1.0, 3.0)
WAIT_MAX = max(PATIENCE) + DEADLINE_GRACE
"""Time limit in seconds for a write to return an outcome."""


class Broken(AssertionError):
    """An invariant violation, with the invariant's name and the details."""


class Schedule:
    """One run of random actions against a region.

    Args:
        seed: Random seed.
        sabotage: Plants a bug in each new node.
        wanted: The invariant whose violation ends the run; None for any.
    """

    def __init__(
        self,
        seed: object,
        sabotage: Callable[[RaftNode], None] | None = None,
        wanted: str | None = None,
    ) -> None:
        self.wanted = wanted
        self.rng = random.Random(f"{seed}/schedule")
        size = self.rng.choice((1, 2, 3, 3, 3, 4, 5, 5))
        # A separate generator keeps the rest of the schedule independent of this choice.
        protocol = random.Random(f"{seed}/protocol").choice((2, 3))
        settings = msgspec.structs.replace(SETTINGS, protocol=protocol)
        self.region = Region(size, str(seed), settings, sabotage=sabotage)
        self.world, self.cluster = self.region.world, self.region.cluster
        self.stranger = JunkSender(self.world)
        self.counts: Counter[str] = Counter()
        self.damaged: list[str] = []
        self.is_one_lost = self.is_one_removed = False
        self.writes = 0
        self.outcomes: dict[str, list[Any]] = {}
        self.actions: dict[Callable[[], None], int] = {
            self._write: 30,
            self._write_many: 12,
            self._write_anywhere: 6,
            self._read: 8,
            self._partition: 6,
            self._one_way: 6,
            self._isolate_leader: 8,
            self._heal: 16,
            self._kill: 4,
            self._kill_leader: 6,
            self._restart: 20,
            self._restart_all: 1,
            self._move: 4,
            self._pause: 4,
            self._resume: 10,
            self._starve: 2,
            self._feed: 4,
            self._skew: 2,
            self._slow_disk: 6,
            self._fill_disk: 1,
            self._cut_power: 3,
            self._tear: 4,
            self._worsen_links: 8,
            self._transfer: 3,
            self._remove: 2,
            self._force_leave: 2,
            self._start: 1,
            self._announce: 1,
        }

    def run(self, actions: int = 50) -> None:
        """Run random actions, heal all faults and check that the servers converge."""
        self.region.run(self.rng.choice((0.1, 1.0, 3.0)))
        choices, weights = list(self.actions), list(self.actions.values())
        for _ in range(actions):
            (action,) = self.rng.choices(choices, weights)
            self.counts[action.__name__[1:]] += 1
            action()
            # Mostly short, so that actions overlap.
            self.region.run(self.rng.choice((0.002, 0.02, 0.1, 0.1, 0.4, 1.0)))
            self._check()
        self.finish()

    def _check(self) -> None:
        for violation in self.region.violations:
            if self.wanted in (None, violation[0]):
                raise Broken(violation[0], violation)

    def finish(self) -> None:
        """Heal all faults and check the final state."""
        region = self.region
        self._recover()
        region.run(WAKE_TIME)
        self._converge()
        index = region.written("end")
        region.run(WAIT_MAX)
        self._converge()
        servers = self.cluster.servers
        assert servers is not None
        invariants = servers.invariants("global")
        assert invariants is not None
        leader = region.leader()
        assert leader.applied_index >= index
        invariants.check_end(leader.name, leader.applied_index)
        for name, (outcome,) in self.outcomes.items():  # each write has exactly one outcome
            if isinstance(outcome, Written):
                assert leader.state.policy(name) is not None, f"{name} was acknowledged and is lost"
            elif isinstance(outcome, OperationError) and not outcome.may_have_happened:
                assert leader.state.policy(name) is None, f"{name} was denied and is there"
                self.counts["certainly not"] += 1
            self.counts[type(outcome).__name__] += 1
        self._check()
        self.counts["virtual seconds"] += int(self.world.now)
        self.counts["terms with a leader"] += len(invariants.leaders)
        self.counts["entries committed"] += len(invariants.committed)

    def _recover(self) -> None:
        """Undo every fault, and replace the servers whose logs are damaged."""
        cluster, region = self.cluster, self.region
        self.world.heal()
        self.world.network.default_link = Link()
        for name in cluster.specs:
            host, disk = cluster.host(name), cluster.disk(name)
            disk.slow(0.0)
            disk.fill(False)
            disk.lose_unsynced(False)
            disk.tear(False)
            host.feed()
            host.resume()
            host.set_clock_rate(1.0)
            if not host.is_running and name not in self.damaged:
                self._boot(name)
        for name in self.damaged:
            address = str(cluster.host(name).address._replace(port=4647))
            region.run_until(partial(self._is_out, address), CONVERGENCE_SECONDS)
            region.restart(name, same_data=False)
        self.damaged.clear()

    def _is_out(self, address: str) -> bool:
        """Return whether a server is no longer a peer; if it still is, request its removal."""
        leader = self.region.find_leader()
        if leader is None:
            return False
        found = [peer.id for peer in leader.configuration if str(peer.address) == address]
        if not found:
            return leader.status.commit_index == leader.status.last_log_index
        leader.core.remove_server(found[0], 5.0, lambda _: None)
        return False

    def _converge(self) -> None:
        limit = self.world.now + CONVERGENCE_SECONDS
        while not self._has_converged():
            assert self.world.now < limit, f"no agreement within {CONVERGENCE_SECONDS} s"
            self.region.run(LOOK_INTERVAL)

    def _has_converged(self) -> bool:
        region = self.region
        leader = region.find_leader()
        return (
            leader is not None
            and len(leader.configuration) == len(self.cluster.specs)
            and leader.status.commit_index == leader.status.last_log_index
            and region.agree()
        )

    # --- actions ----------------------------------------------------------------------------------

    def _some(self) -> SimServer | None:
        servers = self.region.running()
        return self.rng.choice(servers) if servers else None

    def _leading(self) -> SimServer | None:
        leaders = [server for server in self.region.running() if server.leads]
        return self.rng.choice(leaders) if leaders else None

    def _dead(self) -> str | None:
        dead = [
            name
            for name in self.cluster.specs
            if not self.cluster.host(name).is_running and name not in self.damaged
        ]
        return self.rng.choice(dead) if dead else None

    def _propose(self, server: SimServer | None) -> None:
        if server is None:
            return
        self.writes += 1
        name = f"w{self.writes}"
        patience = self.rng.choice(PATIENCE)
        self.outcomes[name] = self.region.write(server, name, patience)

    def _write(self) -> None:
        self._propose(self._leading())

    def _write_many(self) -> None:
        leader = self._leading()
        for _ in range(self.rng.randrange(2, 20)):
            self._propose(leader)

    def _write_anywhere(self) -> None:
        self._propose(self._some())

    def _read(self) -> None:
        for server in self.region.running():
            server.read(self.rng.choice((0.3, 2.0)), lambda _: None)

    def _partition(self) -> None:
        names = list(self.cluster.specs)
        side = self.rng.sample(names, self.rng.randrange(0, len(names)))
        self.world.partition(side, [name for name in names if name not in side])

    def _one_way(self) -> None:
        names = list(self.cluster.specs)
        if len(names) > 1:
            source, target = self.rng.sample(names, 2)
            self.world.partition([source], [target], one_way=True)

    def _isolate_leader(self) -> None:
        """Partition the leader, alone or with one follower, possibly in one direction only."""
        if leader := self._leading():
            names = [name for name in self.cluster.specs if name != leader.name]
            some = self.rng.sample(names, self.rng.choice((0, 0, 1)) if len(names) > 1 else 0)
            others = [name for name in names if name not in some]
            sides = [[leader.name, *some], others]
            if self.rng.random() < 0.3:
                self.rng.shuffle(sides)
                self.world.partition(*sides, one_way=True)
            else:
                self.world.partition(*sides)
            self._propose(leader)

    def _heal(self) -> None:
        self.world.heal()

    def _end(self, server: SimServer | None) -> None:
        if server is not None:
            self.cluster.kill(server.name)

    def _kill(self) -> None:
        self._end(self._some())

    def _kill_leader(self) -> None:
        self._end(self._leading())

    def _boot(self, name: str, *, new_address: bool = False) -> None:
        try:
            self.region.restart(name, new_address=new_address)
        except UsageError:
            self.damaged.append(name)
            self.counts["damaged logs"] += 1

    def _restart(self) -> None:
        if name := self._dead():
            self._boot(name)

    def _restart_all(self) -> None:
        for server in self.region.running():
            self.cluster.kill(server.name)
        while name := self._dead():
            self._boot(name)

    def _lose_one(self) -> SimServer | None:
        """Pick a follower to fail permanently, at most once per run.

        Raft recovers only if all other servers return and none is removed manually; otherwise
        the region can lose its quorum.
        """
        leader = self.region.find_leader()
        if (
            self.is_one_lost
            or self.is_one_removed
            or leader is None
            or leader.status.commit_index < leader.status.last_log_index
        ):
            return None
        size = len(leader.configuration)
        if size < 3 or size != len(self.cluster.specs) or size != len(self.region.running()):
            return None
        self.is_one_lost = True
        return self.rng.choice([one for one in self.region.running() if one is not leader])

    def _move(self) -> None:
        if server := self._lose_one():
            self.cluster.kill(server.name)
            self._boot(server.name, new_address=True)

    def _tear(self) -> None:
        if server := self._lose_one():
            disk = self.cluster.disk(server.name)
            disk.tear()
            self.cluster.kill(server.name)
            disk.tear(False)

    def _pause(self) -> None:
        if server := self._some():
            self.cluster.host(server.name).pause()

    def _resume(self) -> None:
        for name in self.cluster.specs:
            self.cluster.host(name).resume()

    def _starve(self) -> None:
        if server := self._some():
            self.cluster.host(server.name).starve(Latency("lognormal", 0.02, 1.0))

    def _feed(self) -> None:
        for name in self.cluster.specs:
            self.cluster.host(name).feed()

    def _skew(self) -> None:
        if server := self._some():
            host = self.cluster.host(server.name)
            if self.rng.random() < 0.5:
                host.jump_clock(self.rng.choice((-1.0, 0.5, 5.0)))
            else:
                host.set_clock_rate(self.rng.choice((0.5, 1.0, 1.0, 2.0)))

    def _slow_disk(self) -> None:
        name = self.rng.choice(list(self.cluster.specs))
        self.cluster.disk(name).slow(self.rng.choice((0.0, 0.0, 0.005, 0.05, 0.4)))

    def _fill_disk(self) -> None:
        name = self.rng.choice(list(self.cluster.specs))
        self.cluster.disk(name).fill(self.rng.random() < 0.7)

    def _cut_power(self) -> None:
        if server := self._some():
            disk = self.cluster.disk(server.name)
            disk.lose_unsynced()
            self.cluster.kill(server.name)
            disk.lose_unsynced(False)

    def _worsen_links(self) -> None:
        latest = self.rng.choice((0.001, 0.01, 0.01, 0.05, 0.2))
        loss = self.rng.choice((0.0, 0.0, 0.02, 0.2))
        self.world.network.default_link = Link(Latency("uniform", 0.0002, latest), loss)

    def _transfer(self) -> None:
        if leader := self._leading():
            leader.core.transfer_leadership(None, 1.0, lambda _: None)

    def _remove(self) -> None:
        """Remove a live peer manually; the leader adds it back when it reconciles."""
        leader = self._leading()
        if leader is not None and not self.is_one_lost:
            self.is_one_removed = True
            peers: list[RaftPeer] = list(leader.configuration)
            leader.core.remove_server(self.rng.choice(peers).id, 2.0, lambda _: None)

    def _force_leave(self) -> None:
        by, name = self._some(), self._dead()
        if by is None or name is None or self.is_one_lost:
            return
        self.is_one_removed = True
        if not self.cluster.host(by.name).is_paused:
            member = self.cluster.specs[name].member_name
            self.cluster.command(by.name, lambda number: ForceLeave(number, member, False))

    def _announce(self) -> None:
        """Gossip forged member entries for nonexistent servers."""
        if server := self._some():
            to = self.cluster.host(server.name).address
            self.stranger.announce(to, "global", self.rng.randint(1, 4))

    def _start(self) -> None:
        """Start an additional server once the region has a leader.

        A server that joined earlier could be in some servers' initial configuration but not in
        others'.
        """
        number = len(self.cluster.specs) + 1
        if number <= SERVERS_MAX and self.region.find_leader():
            spec = NodeSpec(f"node-{number}", profile="local")
            self.cluster.start(spec, join=list(self.cluster.specs))


def run_schedule(seed: object) -> Schedule:
    """Run one schedule, raising on a violation."""
    schedule = Schedule(seed)
    schedule.run()
    return schedule


def run_many(first: int, count: int) -> Counter[str]:
    """Run consecutive schedules and return their total counts."""
    counts: Counter[str] = Counter()
    for seed in range(first, first + count):
        try:
            counts += run_schedule(seed).counts
        except BaseException:
            print(f"seed {seed} fails", flush=True)
            raise
    return counts


if __name__ == "__main__":
    began = time.process_time()
    totals = run_many(int(sys.argv[1]), int(sys.argv[2]))
    print(f"{sys.argv[2]} schedules in {time.process_time() - began:.0f} s of CPU, none failed")
    for name, number in sorted(totals.items()):
        print(f"  {name}: {number}")
