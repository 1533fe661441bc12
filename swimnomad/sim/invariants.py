"""Cluster invariants, checked after every step of every simulated node.

A step is one input handled by one core. Only that node is checked afterwards, by comparing the
state that the step could have changed with its previous value:

    raises         a core never raises on any input (but may reject a command with `UsageError`)
    incarnation    a member's incarnation never decreases while the node remembers the member;
                   this includes the node's own entry
    revival        a dead or left member returns only with a higher incarnation, at any address
    worsening      within an incarnation, state only moves from alive to suspect to dead or left
    limits         every queue and table stays within its configured limit
    lamport        Lamport clocks never go backwards
    side-lists     a Serf member is in the side list for its status and in no other
    false-death    an undisturbed member is never declared dead
    agreement      membership converges once there has been no disturbance for long enough

When a node forgets a member (after `gossip_to_the_dead_time`) or restarts, it has no earlier state
to compare with, so `incarnation`, `revival` and `worsening` start afresh for that pair.

Disturbances. A node is disturbed while its process is paused, starting, exiting or leaving; while
another process uses its name; while a fault rule on either end affects its traffic; or when a
caller reports it through `disturb`. A rule disturbs both ends, because a node that cannot hear its
peers declares *them* dead and is believed. For the same reason, a starved process, a skewed clock
or a lossy link disturbs all nodes. A paused process does not: it must not blame its peers for the
messages it missed. Nor does loss that is too small to cause a suspicion.

A member that has changed its address stays disturbed while a peer has an entry with the former
address. That peer rejects the new address. Its accusations affect the running member too, because
they carry a name and no address. The entry must be gone `address_change` seconds after the last
fault, so it does not count as a disturbance after that time.

A member is undisturbed if no fault has affected it for `bound` seconds, the grace period in which
earlier suspicions and messages may still take effect. Hosts are polled every `LOOK_INTERVAL`, so
shorter faults are ignored.

A death during the grace period can repeat after it. A push/pull turns a dead entry into a new
suspicion, which expires if gossip is too weak to get it refuted. Such an entry may last until
agreement is due, so the grace period of that incarnation is `patience`.

Agreement is due `patience` seconds after the last disturbance. This is longer than `bound` because
Serf reconnects to random members, and small pools can be unlucky. By then each running member must
list all reachable members as alive, and no stopped member as alive. Two nodes are reachable if a
chain of member entries connects them, each with the current address of the next node. Members that
left do not count, since Serf does not reconnect to them. If all nodes change address during a
partition, no such chain exists and no protocol could merge the two sides.

If only a few entries of failed members connect two parts of a pool, Serf may need many rounds to
pick one of them. Such a split postpones agreement, up to `MEAN_WAITS` times the mean wait.

Labels. A node with a different label rejects every message, so its former peers must treat it as
gone: it is not part of any chain, must not be listed as alive, and may be declared dead.

Raft's invariants are in `features/servers/sim/invariants.py`, and report their violations here.

The checks use no randomness and send no input. They do not wrap or replace a core either: each host
calls an `Inspector` after a step, so all other code sees the same objects with and without them.

They take a fifth of the run time, so only the `invariants` check and `explore` switch them on.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.base.faults import LinkFault
from swimnomad.base.timers import TimerFired
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.bounds import MEAN_WAITS
from swimnomad.protocol.serf.events import Lifecycle, Status
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.inputs import (
    DatagramReceived,
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
)
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.swim.suspicion import suspicion_timeouts
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.sim.cores import serf_node
from swimnomad.sim.host import Host
from swimnomad.sim.loss_risk import LossRisk
from swimnomad.sim.network import Link
from swimnomad.sim.reachability import Reachability, RunningNode
from swimnomad.sim.world import World

LOOK_INTERVAL = 0.1
"""Seconds between polls of the hosts. A shorter fault cannot get a member declared dead, because
the shortest suspicion timeout is thirty times as long."""
SPLIT_LOOK_INTERVAL = 5.0
"""Seconds between checks for a split, which take quadratic time."""
VIOLATIONS_MAX = 100
"""Maximum number of violations kept per run; later ones usually follow from the first."""
SUSPICIONS_MAX = 0.01
"""The expected number of suspicions within `patience`, below which packet loss is no fault."""
EXAMPLES_MAX = 3

KEPT_WRITES = "kept-writes"
"""The invariant that no fault excuses on swimnomad's own servers."""
RAFT_INVARIANTS = (
    "election-safety",
    "one-vote",
    "terms",
    "log-matching",
    "leader-completeness",
    "state-machine-safety",
    "commit-index",
    "acknowledged-write",
    KEPT_WRITES,
    "certainly-not",
    "fresh-reads",
)
"""The invariants that `features/servers/sim/invariants.py` checks."""
NEED_CALM = ("false-death", "agreement")
"""The invariants that only a cluster without faults can violate."""
INVARIANTS = (
    "raises",
    "incarnation",
    "revival",
    "worsening",
    "limits",
    "lamport",
    "side-lists",
    *RAFT_INVARIANTS,
    *NEED_CALM,
)
"""The invariant names used in violations."""

_FROM_PEERS = (
    DatagramReceived,
    TimerFired,
    StreamOpened,
    StreamReceived,
    StreamEnded,
    StreamFailed,
)
_SEVERITY = {NodeState.ALIVE: 0, NodeState.SUSPECT: 1, NodeState.DEAD: 2, NodeState.LEFT: 2}


class Violation(Value, frozen=True):
    """An invariant violation, with its simulated time, node and details."""

    invariant: str
    time: float
    node: str
    expected: str
    found: str

    def __str__(self) -> str:
        return (
            f"{self.invariant} at {self.node}, {self.time:.3f} s: "
            f"expected {self.expected}; got {self.found}"
        )


class _Claim(NamedTuple):
    """A node's view of a member after the node's last step."""

    incarnation: int
    state: NodeState
    entry: NodeEntry


class _Life(NamedTuple):
    """The state of a host's process; any change counts as a disturbance."""

    boots: int
    is_running: bool
    lifecycle: Lifecycle | None


class Invariants:
    """Invariant checker for all nodes of a world.

    Args:
        world: The world to check, which must not have any hosts yet.
        bound: Maps cluster size to recovery time in seconds, the grace period of `false-death`.
        patience: Maps cluster size to worst-case convergence time; defaults to `bound`.
        address_change: Maps cluster size to the time in which all nodes drop a member's former
            address; defaults to `bound`.
    """

    def __init__(
        self,
        world: World,
        bound: Callable[[int], float],
        patience: Callable[[int], float] | None = None,
        address_change: Callable[[int], float] | None = None,
    ) -> None:
        self.violations: list[Violation] = []
        """The first `VIOLATIONS_MAX` violations, in order of detection."""
        self.before_violation: Callable[[], None] = lambda: None
        self._world = world
        self._bound_of = bound
        self._bound = 0.0
        self._patience_of = patience or bound
        self._patience = 0.0
        self._address_change_of = address_change or bound
        self._address_change = 0.0
        self._host_count = 0
        """The cluster size for which the three time limits were computed."""
        self._nodes: dict[str, NodeInspector] = {}
        self._hosts_by_member: dict[str, list[str]] = {}
        self._lives: dict[str, _Life] = {}
        self._ahead: dict[str, float] = {}
        self._disturbed: dict[str, float] = {}
        self._dead_during_faults: set[tuple[str, int]] = set()
        """Each node and incarnation that was declared dead while the node was disturbed."""
        self._moved: set[str] = set()
        """The nodes that a peer may still know at the address of an earlier process."""
        self._split_looked = world.now
        self._fault_last = world.now
        self._disturbed_last = world.now
        self._is_agreement_due = True
        world.inspect = self._inspect
        world.schedule.at(world.now, self._look)

    @property
    def time_to_agreement(self) -> float:
        """The seconds to allow until agreement is checked, if there is no further fault."""
        return self._patience + self._split_limit() + (self._address_change if self._moved else 0.0)

    def times_to_decide(self) -> dict[str, float]:
        """Return the invariants that have not been evaluated yet, with the seconds to allow each.

        `agreement` is satisfied as soon as the member lists agree. `false-death` needs a member
        whose grace period ended long enough ago for a suspicion to expire. The times are infinite
        while a fault is active.
        """
        if any(self._faulty_nodes()):
            return dict.fromkeys(NEED_CALM, math.inf)
        now, hosts, times = self._world.now, self._world.hosts, {}
        calm = [now - self._disturbed[name] for name in self._nodes if hosts[name].is_running]
        config = next((node.serf.config for node in self._nodes.values()), None)
        if calm and config is not None:
            suspicion, _ = suspicion_timeouts(config.swim, len(hosts))
            if (rest := self._bound + 2 * suspicion - max(calm)) > 0:
                times["false-death"] = rest
        if self._is_agreement_due and any(self.disagreements()):
            times["agreement"] = self.time_to_agreement + 2 * LOOK_INTERVAL
        return times

    def _inspect(self, host: Host) -> NodeInspector:
        node = self._nodes[host.name] = NodeInspector(serf_node(host.core), self, host.name)
        namesakes = self._hosts_by_member.setdefault(node.serf.name, [])
        if namesakes:
            self._moved.add(host.name)
        if host.name not in namesakes:
            namesakes.append(host.name)
        # Do not wait for the next poll: the node's first steps already count as disturbed.
        self._disturb(host.name)
        return node

    def disturb(self, nodes: Iterable[str]) -> None:
        """Mark these nodes as currently affected by a fault.

        Use this for faults that are not visible in the network or the process state. Call it at
        least every `LOOK_INTERVAL` while the fault lasts.
        """
        for node in nodes:
            self._disturb(node)

    def report(self, invariant: str, node: str, expected: str, found: str) -> None:
        """Record a violation at the current time."""
        if len(self.violations) < VIOLATIONS_MAX:
            self.before_violation()
            self.violations.append(
                Violation(invariant, self._world.now, node, expected, found[:1000])
            )

    def on_death(self, observer: str, entry: NodeEntry) -> None:
        """Check whether `observer` was justified in declaring a member dead."""
        label, member = self._nodes[observer].label, entry.name
        running = [name for name in self._running(member) if self._nodes[name].label == label]
        if len(running) != 1:
            # The member is down or in another pool, or a name conflict makes it ambiguous.
            return
        name = running[0]
        if entry.address != self._world.hosts[name].address:
            return  # The member has moved, and its old entry must die first.
        calm = self._world.now - self._disturbed[name]
        death = name, entry.incarnation
        grace = self._patience if death in self._dead_during_faults else self._bound
        if calm <= grace:
            self._dead_during_faults.add(death)
        else:
            self.report(
                "false-death",
                observer,
                f"{name} not to be declared dead after {calm:.1f} s without a fault "
                f"(grace period {grace:.1f} s)",
                f"a dead message for it at {observer}",
            )

    def disagreements(self) -> Iterator[str]:
        """Yield a description of each incorrect entry in the running nodes' member lists."""
        running = self._running_nodes()
        for group in Reachability(running).groups():
            for observer in group:
                yield from self._wrong_views(observer, group, running)

    def _running_nodes(self) -> dict[str, RunningNode]:
        hosts = self._world.hosts
        return {
            name: RunningNode(node.serf, hosts[name].address, node.label)
            for name, node in self._nodes.items()
            if hosts[name].is_running and node.serf.lifecycle is Lifecycle.ALIVE
        }

    def _wrong_views(
        self, observer: str, group: list[str], running: dict[str, RunningNode]
    ) -> Iterator[str]:
        members, label = running[observer].serf.members, running[observer].label
        for subject in group:
            member = members.get(running[subject].serf.name)
            if member is None or member.status is not Status.ALIVE:
                seen = "unknown" if member is None else member.status.text
                yield f"{observer} sees {subject} as {seen}"
        for name, member in members.items():
            if member.status is not Status.ALIVE:
                continue
            hosts = self._hosts_by_member.get(name, [name])
            labels = [running[host].label for host in hosts if host in running]
            if label not in labels:
                why = "has a different label" if labels else "is not running"
                yield f"{observer} sees {hosts[0]} as alive, but it {why}"

    # -- disturbances

    def _disturb(self, name: str) -> None:
        self._fault_last = self._world.now
        self._prolong_disturbance(name)

    def _prolong_disturbance(self, name: str) -> None:
        self._disturbed[name] = self._disturbed_last = self._world.now
        self._is_agreement_due = True

    def _look(self) -> None:
        """Poll the hosts for active faults, and check agreement if it is due."""
        world, hosts = self._world, self._world.hosts
        if self._is_agreement_due:
            world.schedule.at(world.now + LOOK_INTERVAL, self._look)
        else:
            world.poll_later(LOOK_INTERVAL, self._look)
        if (count := max(len(hosts), 1)) != self._host_count:
            self._host_count = count
            self._bound, self._patience = self._bound_of(count), self._patience_of(count)
            self._address_change = self._address_change_of(count)
        self.disturb(self._faulty_nodes())
        for name, host in hosts.items():
            if name not in self._nodes:
                continue
            if self._has_moved_clock(name, host):
                self.disturb(hosts)
            if (life := self._life(name, host)) != self._lives.get(name):
                self._lives[name] = life
                self._disturb(name)
        self._follow_address_changes()
        self._follow_split()
        if self._is_agreement_due and world.now - self._disturbed_last > self._patience:
            self._is_agreement_due = False
            self._dead_during_faults.clear()
            self._check_agreement()

    def _faulty_nodes(self) -> Iterator[str]:
        """Yield the nodes that a fault is affecting now, some of them more than once."""
        hosts, network = self._world.hosts, self._world.network
        links = [network.default_link, *(way.link for way in network._ways.values())]
        if any(one.bandwidth or one.mtu for one in links) or self._loses_too_much(links):
            yield from hosts
        for name, node in self._nodes.items():
            host = hosts[name]
            if host.is_impaired or (host.is_running and host.is_skewed):
                yield from hosts
            if host.is_paused:
                yield name
            namesakes = self._hosts_by_member[node.serf.name]
            if len(namesakes) > 1 and len(self._running(node.serf.name)) > 1:
                yield from namesakes
            if host.faults.has_effect and host.is_running and self._has_harmful_rules(host):
                yield name
                yield from self._touched_by(host)

    def _follow_address_changes(self) -> None:
        """Keep each node disturbed whose former address is still in a peer's table."""
        if self._world.now - self._fault_last > self._address_change:
            self._moved.clear()
        self._moved = set(filter(self._is_known_at_former_address, self._moved))
        for name in self._moved:
            self._prolong_disturbance(name)

    def _follow_split(self) -> None:
        """Postpone agreement while a part of the pool may still be waiting for a reconnect."""
        now = self._world.now
        last = max(self._split_looked, self._fault_last)
        if self._is_agreement_due and now - last >= SPLIT_LOOK_INTERVAL:
            self._split_looked = now
            if now - self._fault_last < self._split_limit():
                self._disturbed_last = now

    def _split_limit(self) -> float:
        """Return the seconds that the pool's current split may last; 0 if it is not split."""
        return MEAN_WAITS * Reachability(self._running_nodes()).mean_reconnect_time()

    def _is_known_at_former_address(self, name: str) -> bool:
        hosts, member = self._world.hosts, self._nodes[name].serf.name
        address = hosts[name].address
        entries = (
            node.serf.swim.table.get(member)
            for peer, node in self._nodes.items()
            if hosts[peer].is_running
        )
        # The name of a member that has left can be used at another address at once.
        return any(
            entry is not None and entry.state is not NodeState.LEFT and entry.address != address
            for entry in entries
        )

    def _running(self, member: str) -> list[str]:
        """Return the running hosts with this member name; several indicate a conflict."""
        names = self._hosts_by_member.get(member, ())
        return [name for name in names if self._world.hosts[name].is_running]

    def _life(self, name: str, host: Host) -> _Life:
        lifecycle = self._nodes[name].serf.lifecycle if host.is_running else None
        return _Life(host.boots, host.is_running, lifecycle)

    def _touched_by(self, host: Host) -> Iterator[str]:
        """Yield the remote hosts affected by a host's fault rules."""
        faults = host.faults.link_faults()
        if any(not fault.hosts for fault in faults):
            yield from self._nodes
            return
        remote = {ip for fault in faults for ip in fault.hosts}
        for name in self._nodes:
            if self._world.hosts[name].address.host in remote:
                yield name

    def _has_harmful_rules(self, host: Host) -> bool:
        """Return whether a host's fault rules do more than lose a negligible number of packets."""
        faults = host.faults.link_faults()
        if any(
            one != LinkFault(one.hosts, one.direction, one.transport, loss=one.loss)
            for one in faults
        ):
            return True
        # The other end of a link may have the same rules.
        loss = min(2 * sum(one.loss for one in faults), 1.0)
        return self._loses_too_much([replace(self._world.network.default_link, loss=loss)])

    def _loses_too_much(self, links: Sequence[Link]) -> bool:
        """Return whether packet loss is likely to cause a suspicion before agreement is due."""
        if not self._nodes or not any(one.loss or one.burst for one in links):
            return False
        is_tcp = self._world.network.send_over_tcp is not None
        risk = LossRisk(links, max(one.latency.longest for one in links), is_tcp=is_tcp)
        count, config = len(self._nodes), next(iter(self._nodes.values())).serf.swim.config
        return count * risk.suspicions(config, count) * self._patience > SUSPICIONS_MAX

    def _has_moved_clock(self, name: str, host: Host) -> bool:
        """Return whether a host's clock offset has changed since the last poll."""
        ahead = host.clock_time - self._world.now
        if not ahead and name not in self._ahead:
            return False
        before, self._ahead[name] = self._ahead.get(name, 0.0), round(ahead, 6)
        return self._ahead[name] != before

    def _check_agreement(self) -> None:
        wrong = list(self.disagreements())
        if wrong:
            more = f" and {len(wrong) - EXAMPLES_MAX} more" if len(wrong) > EXAMPLES_MAX else ""
            self.report(
                "agreement",
                wrong[0].partition(" ")[0],
                f"convergence within {self._patience:.1f} s of the last disturbance",
                "; ".join(wrong[:EXAMPLES_MAX]) + more,
            )


class NodeInspector:
    """The `Inspector` that checks the invariants of one process."""

    def __init__(self, serf: SerfNode, invariants: Invariants, node: str) -> None:
        self.serf = serf
        self.has_raised = False
        self._invariants = invariants
        self._node = node
        self._memory: dict[str, _Claim] = {}
        # The invariants concern a node's internals, so this is the only code outside the protocol
        # packages that reads them.
        context = serf._context
        self.label = context.config.swim.label
        """The node's gossip label; empty if it has none."""
        self._serf_table = context.table
        self._table_version = -1
        self._side_counts = (0, 0)
        clocks = context.clocks
        self._clocks = (clocks.member, clocks.event, clocks.query)
        self._times = tuple(clock.time for clock in self._clocks)
        self._limits = tuple(_limits_of(serf))

    def note_error(self, error: Exception, incoming: Value) -> None:
        if not isinstance(error, UsageError) or isinstance(incoming, _FROM_PEERS):
            self.has_raised = True
            found = f"{type(error).__name__}: {error}, while handling {incoming!r}"
            self._report("raises", "no exception", found)

    def after_step(self) -> None:
        memory = self._memory
        table = self.serf.swim.table
        for entry in table:
            before = memory.get(entry.name)
            if (
                before is None
                or before.incarnation != entry.incarnation
                or before.state is not entry.state
                or before.entry is not entry
            ):
                self._on_change(entry, before)
        if len(memory) > len(table):
            self._memory = {name: claim for name, claim in memory.items() if name in table}
        times = tuple(clock.time for clock in self._clocks)
        if times != self._times:
            self._on_clocks(times)
        serf_table = self._serf_table
        counts = (serf_table.failed_count, serf_table.left_count)
        if serf_table.version != self._table_version or counts != self._side_counts:
            self._table_version, self._side_counts = serf_table.version, counts
            self._check_side_lists()
        for what, size_of, limit in self._limits:
            if (size := size_of()) > limit:
                self._report("limits", f"at most {limit} {what}", f"{size}")

    def _on_change(self, entry: NodeEntry, before: _Claim | None) -> None:
        incarnation, state = entry.incarnation, entry.state
        self._memory[entry.name] = _Claim(incarnation, state, entry)
        if before is not None and before.entry is not entry and not before.entry.is_live:
            # The member was forgotten and added again in one step: an ack can start a probe pass,
            # and its packet can carry an alive message.
            before = None
        if before is not None:
            was = f"{entry.name} ({before.state.name.lower()} at incarnation {before.incarnation})"
            found = f"{state.name.lower()} at incarnation {incarnation}, address {entry.address}"
            if _SEVERITY[state] < _SEVERITY[before.state] and incarnation <= before.incarnation:
                if _SEVERITY[before.state] == _SEVERITY[NodeState.DEAD]:
                    expected = f"{was} to return only with a higher incarnation"
                    self._report("revival", expected, found)
                else:
                    expected = f"{was} to recover only with a higher incarnation"
                    self._report("worsening", expected, found)
            elif incarnation < before.incarnation:
                self._report("incarnation", f"no lower incarnation for {was}", found)
        if state is NodeState.DEAD and (before is None or before.state is not NodeState.DEAD):
            self._invariants.on_death(self._node, entry)

    def _on_clocks(self, times: tuple[int, ...]) -> None:
        for name, before, after in zip(_CLOCKS, self._times, times, strict=True):
            if after < before:
                self._report("lamport", f"the {name} clock to be at least {before}", f"{after}")
        self._times = times

    def _check_side_lists(self) -> None:
        table = self._serf_table
        for listed, status in ((table.failed, Status.FAILED), (table.left, Status.LEFT)):
            for name in listed:
                member = table.members.get(name)
                if member is None or member.status is not status:
                    seen = "unknown" if member is None else member.status.text
                    expected = f"only {status.text} members in the {status.text} list"
                    self._report("side-lists", expected, f"{name} ({seen})")
        listed_count = table.failed_count + table.left_count
        gone = sum(m.status in (Status.FAILED, Status.LEFT) for m in table.members.values())
        if gone > listed_count:
            expected = f"{gone} failed or left members in the side lists"
            self._report("side-lists", expected, f"{listed_count}")

    def _report(self, invariant: str, expected: str, found: str) -> None:
        self._invariants.report(invariant, self._node, expected, found)


_CLOCKS = ("member", "event", "query")


def _limits_of(serf: SerfNode) -> Iterator[tuple[str, Callable[[], int], int]]:
    """Yield the name, size function and limit of each bounded structure in a node."""
    context = serf._context
    config, swim_config = context.config, context.config.swim
    swim, queues = serf.swim, context.queues
    yield "entries in the node table", swim.table.__len__, swim_config.nodes_max
    broadcasts = swim._context.queue
    yield "membership broadcasts", broadcasts.__len__, swim_config.membership_broadcasts_max
    for name in ("intents", "queries", "events"):
        queue = getattr(queues, name)
        yield f"{name} in the broadcast queue", queue.__len__, swim_config.broadcasts_max
    yield "Serf members", context.table.__len__, swim_config.nodes_max
    yield "buffered intents", context.membership.intents.__len__, config.intents_max
    # One more for the join in progress.
    yield "joins", serf.joins._joins.__len__, config.waits_max + 1
    # One more for the node's own leave.
    yield "awaited broadcasts", serf._departures._waits.__len__, config.waits_max + 1
    events = serf._events.buffer
    yield "bytes of buffered events", lambda: events._bytes, config.event_buffer_bytes_max
    yield "tracked pruned members", context.membership.ghosts.__len__, swim_config.nodes_max
    yield "relayed pings", swim._relays._relays.__len__, swim_config.relays_max
    streams = swim._streams
    yield "inbound streams", lambda: streams._inbound, swim_config.streams_max
    yield "half-read requests", lambda: streams._partial, swim_config.inflight_push_pulls_max
