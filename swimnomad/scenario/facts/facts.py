"""The true state of a run, and what each node believes about it.

Two timestamped streams meet here: what the runner did to the processes (lives), and what each
running node reported about the others (views). Checks read these facts, whatever the backend.

A failure event is a false positive if the member's process was running, unless the member was
recently paused, partitioned or restarted. Such a member is exempt until the fault has ended, the
longest suspicion from before then has expired, and membership has converged again. Loss, latency
and other network trouble exempt no member.

Nodes with different labels are in different clusters. When a node moves to another cluster, the
members of its old one should eventually list it as failed.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict, deque
from collections.abc import (
    Callable,
    Container,
    Hashable,
    Iterable,
    Iterator,
    Mapping,
    MutableMapping,
)
from contextlib import contextmanager
from itertools import count
from typing import TypeVar

from swimnomad.base.names import OUTSIDE, Value
from swimnomad.base.overlay import Overlay
from swimnomad.protocol.cluster_events import (
    ErrorOccurred,
    Life,
    LifeChanged,
    RunObserver,
    SuspicionResolved,
    ignore,
)
from swimnomad.protocol.cluster_views import RaftInfo, Seen
from swimnomad.protocol.swim.remarks import SuspicionEnded
from swimnomad.scenario.facts.agent_warnings import AgentWarnings
from swimnomad.scenario.facts.caught import AppError, CaughtErrors
from swimnomad.scenario.facts.close_calls import CloseCall, CloseCalls
from swimnomad.scenario.facts.events import OnProgress, RaftViewChanged, Unobserved
from swimnomad.scenario.facts.fault_log import (
    CRASH,
    LEAVE,
    PAUSE,
    Blame,
    Fault,
    FaultKind,
    FaultLog,
)
from swimnomad.scenario.facts.flaps import FlapLog, FlapTracker
from swimnomad.scenario.facts.leadership import Leadership
from swimnomad.scenario.facts.nomad_clients import NomadClients
from swimnomad.scenario.facts.outage_causes import CauseLog
from swimnomad.scenario.facts.outages import Cause, Outage, Outages
from swimnomad.scenario.facts.pair_watch import Allowed, KindOf, PairWatch
from swimnomad.scenario.facts.timeline import (
    LivesChanged,
    LivesChanging,
    Report,
    RulesChanged,
    Subscriptions,
    Timeline,
    Topic,
    ViewReported,
)
from swimnomad.scenario.facts.tokens import History
from swimnomad.scenario.spec.targets import NodePlaces, OfStep
from swimnomad.sim.traffic import MtuCounts, Traffic

DEAD: Container[str] = frozenset(("failed", "left", "none"))
ALIVE: Container[str] = frozenset(("alive",))
FAULT_OF_LIFE: Mapping[Life, FaultKind] = {"paused": PAUSE, "killed": CRASH, "left": LEAVE}
ERRORS_KEPT_MAX = 1000
OUTPUT_LINES = 3
Begun = TypeVar("Begun")


class Facts:
    """The process states, member lists, failure events, user events and errors of one run.

    Args:
        excuse_grace: Seconds after a fault in which a suspicion that it caused may still expire.
    """

    def __init__(self, excuse_grace: float) -> None:
        self.timeline = Timeline()
        self.before_change: Callable[[float, Topic], None] = lambda *_: None
        """Must be called, with the time of the change, before anything that checks read changes."""
        self.lives: dict[str, Life] = {}
        """The process of each member of the gossip pool."""
        self.clients = NomadClients()
        self.labels: dict[str, str] = {}
        """The label of each node that has one. Different labels mean different clusters."""
        self.regions: dict[str, str] = {}
        """Region of every node."""
        self.places = NodePlaces()
        """Zone of every node, or its region if it is in no zone."""
        self.successors: dict[str, str] = {}
        """The node that has replaced each replaced node."""
        self.origins: dict[str, str] = {}
        """For each replacement, the first node in its line."""
        self.hits: dict[str, tuple[str, ...]] = {}
        """The nodes that each step with an ID acted on most recently."""
        self.ended: dict[str, float] = {}
        """When the process of each node last exited, even if it is running again."""
        self.leaving: set[str] = set()
        """The nodes that count as left, but whose process has not stopped yet."""
        self.views: dict[str, MutableMapping[str, Seen]] = {}
        self.other_views: dict[str, dict[str, str]] = {}
        """What simulated nodes list beyond `views`: `leaving`, and members that are not nodes."""
        self.lists_keep_dead = True
        """Whether all nodes list dead members for long enough to agree on them, as Serf does."""
        self.raft: dict[str, RaftInfo] = {}
        """The leader and the peers of each server that responds. Terms are not recorded."""
        self.health: dict[str, int] = {}
        """The local health scores that are not 0."""
        self.unobserved: list[Unobserved] = []
        self.outages = Outages()
        """The ongoing kills, pauses and partitions, and which peers have detected them."""
        self.outages.followers.append(self.timeline.add)
        self.detections: list[float] = []
        """Seconds from a kill to each observer's failure event, for all kills."""
        self.kills_detected = 0
        """Number of kills that at least one peer reported."""
        self.false_positives: list[Report] = []
        self.excused_reports = 0
        """Number of failure events about live members that a fault exempts."""
        self.close_calls = CloseCalls()
        self.faults = FaultLog(excuse_grace)
        self.life_faults: dict[str, Fault] = {}
        """The pause, kill or leave of each node that is not running."""
        self.flaps = FlapLog()
        self.leadership = Leadership(self._cut_off_since)
        self.mtu_counts: Mapping[int, MtuCounts] | None = None
        """The UDP packets on the links with each MTU; None if the backend cannot count them."""
        self.warnings = AgentWarnings()
        self.wrong_addresses: dict[str, dict[str, bool]] = {}
        """Maps each node that has had multiple addresses to the peers with an incorrect address."""
        self.observer: RunObserver = ignore
        """The observer of the run. This class reports lives, errors and ended suspicions to it;
        backends report member statuses, since they have more detail."""
        self.on_progress: OnProgress = ignore
        self.on_suspicion_ended: Callable[[SuspicionEnded], None] = ignore
        self.asked: dict[tuple[type, str], float] = {}
        """When each event or query was last sent, by the class of its step and its name."""
        self.deliveries: dict[str, dict[str, list[float]]] = {}
        """The arrival times of each user event, by node."""
        self.replies: dict[str, dict[str, list[float]]] = {}
        """The arrival times of the replies to each query, by replying node."""
        self.errors: list[tuple[float, str, str]] = []
        self.error_count = 0
        self.app_errors: dict[AppError, BaseException | None] = {}
        """The exceptions that fail the run, each with the original if that still exists."""
        self.caught = CaughtErrors()
        self.on_app_effect: Callable[[float, str, Value], None] | None = None
        """Called with the time, the node and each effect of the user's code."""
        self.tests: Container[str] = ()
        """The nodes that run test programs. Globs and random picks do not stop them."""
        self.finished: dict[str, float] = {}
        """When the latest process of each node ended by itself, without an error."""
        self.last_output: dict[str, deque[str]] = defaultdict(lambda: deque(maxlen=OUTPUT_LINES))
        """The last lines that the user's code has printed on each node."""
        self.on_exit: Callable[[str, float], None] = lambda *_: None
        """Called with the node and the delay if a program with `restart-after` exits by itself."""
        self.exits: Counter[str] = Counter()
        """How often that has happened on each node."""
        self.lost_data = False
        """Whether a check has found a lost or duplicated write, or a stale read."""
        self.lost_quorum = False
        """Whether a region has long had no leader because too few voters were available."""
        self.app_traffic = Traffic()
        """What the application's own sockets have sent to other nodes."""
        self.app_notes: dict[str, None] = {}
        """Sentences on what the application asked for, and that was not simulated."""
        self.has_app = False
        """Whether the nodes run the user's own code in the simulator."""
        self.has_outside = False
        self.has_membership = True
        """Whether any node has had a member list. The user's own code need not have one."""
        self.has_app_timings = False
        """Whether the application gave a member other timings than the cluster's."""
        self.watches: list[PairWatch] = []
        self.listeners: list[Callable[[Report], None]] = []
        self.history = History()
        """The clients' reads and writes."""
        self.election_causes: defaultdict[str, CauseLog] = defaultdict(CauseLog)
        """Why each region had no leader, by its `pool_of`."""
        self.write_causes: defaultdict[str, CauseLog] = defaultdict(CauseLog)
        """The causes of each step's failed writes, by the step's position."""
        self.former_hosts: dict[str, str] = {}
        """The node that had each IP address before it restarted at another."""
        self.forced_out: set[str] = set()
        """The targets of `force-leave` and `prune` steps."""
        self._flap_tracker = FlapTracker(self.flaps, self.faults, self.peer_views)
        self._ever_failed: set[str] = set()
        self._grace = excuse_grace
        self._exempt_until: dict[str, float] = {}
        self.converged = self.watch(self.expected_view, 0.0, self.kind_of)

    @property
    def processes(self) -> Mapping[str, Life]:
        """The process of each member and of each Nomad client."""
        return {**self.lives, **self.clients.lives} if self.clients.lives else self.lives

    @property
    def link_ends(self) -> Mapping[str, Life]:
        """The `processes`, and the outside of a simulated cluster with real gossip ports."""
        return {**self.processes, OUTSIDE: "running"} if self.has_outside else self.processes

    @property
    def running(self) -> list[str]:
        """The nodes that are running and not paused, in order of first boot."""
        return [name for name, life in self.lives.items() if life == "running"]

    @property
    def running_servers(self) -> list[str]:
        """The running nodes that take part in Raft."""
        return [name for name in self.running if name in self.places.servers]

    @property
    def current(self) -> list[str]:
        """The nodes that have not been replaced, in order of first boot."""
        return [name for name in self.lives if name not in self.successors]

    def successor(self, name: str) -> str:
        """Return the node that has a node's place now."""
        while name in self.successors:
            name = self.successors[name]
        return name

    def successor_name(self, name: str) -> str:
        """Return the name for the node that replaces this one."""
        origin = self.origins.get(name, name)
        return next(one for turn in count(1) if (one := f"{origin}-r{turn}") not in self.lives)

    def replace(self, name: str, new: str) -> None:
        """Note that a node is being replaced."""
        self.timeline.put(self.successors, name, new)
        self.origins[new] = self.origins.get(name, name)

    def place(self, name: str, region: str, *, is_server: bool) -> None:
        """Record where a new node runs. A replacement has the zone of its predecessor."""
        self.regions[name] = region
        self.places[name] = self.places.get(self.origins.get(name, ""), region)
        if is_server:
            self.places.servers.add(name)

    def set_label(self, now: float, name: str, label: str) -> None:
        """Set the label that a stopped node will boot with."""
        assert self.lives.get(name) not in ("running", "paused")
        if label or self.labels:
            self.before_change(now, "nodes")
            self.timeline.put(self.labels, name, label)

    def is_apart(self, one: str, other: str) -> bool:
        """Return whether two nodes have different labels, and so are in different clusters."""
        labels = self.labels
        return bool(labels) and labels.get(one, "") != labels.get(other, "")

    def running_with(self, name: str) -> list[str]:
        """Return the running nodes in the same cluster as a node, including the node itself."""
        return [one for one in self.running if not self.is_apart(one, name)]

    def peer_views(self, name: str) -> list[Seen]:
        """Return a node's status as seen by each running peer."""
        peers = (one for one in self.running_with(name) if one != name)
        return [self.views[peer].get(name, "none") for peer in peers]

    def failed_members(self) -> list[str]:
        """Return the members that at least one running node lists as failed."""
        lists = [self.views[name] for name in self.running]
        return [
            name
            for name in self.lives
            if name in self._ever_failed and any(one.get(name) == "failed" for one in lists)
        ]

    def _cut_off_since(self, server: str) -> float | None:
        """Return since when active partitions have separated a server from a quorum, or None."""
        # Dead servers are left out, since they may no longer be voters.
        pool = self.pool_of(server)
        reachable = {one for one in self.running_servers if self.pool_of(one) == pool} | {server}
        quorum = len(reachable) // 2 + 1
        for fault in self.faults.all:
            if fault.end == math.inf and fault.other_side is not None:
                reachable = {one for one in reachable if not fault.separates(server, one)}
                if len(reachable | {server}) < quorum:
                    return fault.start
        return None

    def hit_by(self, step: OfStep) -> list[str]:
        """Return the nodes that `of STEP` or `not of STEP` selects; none before the step."""
        hit = self.hits.get(step.step)
        if hit is None:
            return []
        return [name for name in self.processes if (name in hit) != step.others]

    def set_hits(self, now: float, step: str, names: tuple[str, ...]) -> None:
        """Record the nodes that a step acts on."""
        if self.hits.get(step) == names:
            return
        self.before_change(now, "nodes")
        self.timeline.put(self.hits, step, names)
        self._recount(RulesChanged(now, is_step=True))

    def _recount(self, change: RulesChanged) -> None:
        self.timeline.add(change)
        change.recount(self.watches)

    def pool_of(self, name: str) -> str:
        """Return the name of a node's Raft cluster, derived from its region and label."""
        return "/".join(filter(None, (self.regions.get(name), self.labels.get(name))))

    def groups(self, names: Iterable[str]) -> list[list[str]]:
        """Group nodes by region and label, that is, into Raft clusters."""
        found: dict[tuple[str, str], list[str]] = {}
        for name in names:
            key = self.regions.get(name, ""), self.labels.get(name, "")
            found.setdefault(key, []).append(name)
        return list(found.values())

    def set_lives(self, now: float, lives: Mapping[str, Life], place: str = "") -> None:
        """Record a change in the state of some processes.

        Args:
            now: The time of the change.
            lives: The new state of each node.
            place: The position of the responsible step in the file, if there is one.
        """
        self.before_change(now, "nodes")
        for name in filter(self.clients.lives.__contains__, lives):
            self._note_life_fault(now, name, lives[name])
            self.clients.lives[name] = lives[name]
        lives = {name: life for name, life in lives.items() if name not in self.clients.lives}
        self.timeline.add(LivesChanging(lives))
        counted = [watch.count_pairs_of(lives) for watch in self.watches]
        for name, life in lives.items():
            before = self.lives.get(name, "absent")
            if life in ("killed", "paused"):
                others = tuple(one for one in self.running_with(name) if one != name)
                cause: Cause = "kill" if life == "killed" else "pause"
                self.outages.begin(Outage(name, cause, place, now, others, {}))
            elif life == "running":
                self.outages.end(name, "kill", "pause")
            if life == "running" and before != "paused":
                self.timeline.put(self.views, name, {})
                self.timeline.put(self.raft, name, None)
                self.finished.pop(name, None)
            if life == "running" and before == "killed":
                self.close_calls.restarted(name, now + self._grace)
            if life == "paused" or (life == "running" and before in ("killed", "left")):
                self.excuse((name,))
            if life == "running" and before != "absent":
                self.end_excuse(now, (name,))
            if life in ("killed", "left"):
                self.timeline.put(self.ended, name, now)
            self._note_life(now, name, life)
            self.timeline.put(self.lives, name, life)
            self.observer(LifeChanged(now, name, self.regions.get(name, ""), life))
        self.timeline.add(LivesChanged(now, lives))
        for watch, before_it in zip(self.watches, counted, strict=True):
            watch.add_pairs(now, watch.count_pairs_of(lives), before_it)

    def _note_life_fault(self, now: float, name: str, life: Life) -> None:
        if (ended := self.life_faults.pop(name, None)) is not None:
            ended.end = now
        if life in FAULT_OF_LIFE:
            self.life_faults[name] = self.faults.add(Fault(FAULT_OF_LIFE[life], now, (name,)))

    def _note_life(self, now: float, name: str, life: Life) -> None:
        """Update the faults, flaps and leadership of a node whose process changes state."""
        self._note_life_fault(now, name, life)
        if life == "killed":  # A leader that leaves keeps leading until it has handed over.
            self.leadership.stepped_down(now, name, was_killed=True)
        self.leadership.set_paused(now, name, is_paused=life == "paused")
        if life == "paused":
            self._flap_tracker.paused(now, name)
        elif life in ("killed", "left"):
            self._flap_tracker.exited(now, name)
            for observers in self.wrong_addresses.values():
                self.timeline.put(observers, name, None)

    def moves(self, name: str) -> None:
        """Note that a dead node is about to restart at a new address."""
        observers = {one: True for one, views in self.views.items() if name in views}
        self.timeline.put(self.wrong_addresses, name, observers)

    def saw_address(self, now: float, observer: str, subject: str, *, is_right: bool) -> None:
        """Note whether a peer has the current address of a node in `wrong_addresses`."""
        observers = self.wrong_addresses[subject]
        if (observer not in observers) == is_right or observer == subject:
            return
        self.before_change(now, "views")
        self.timeline.put(observers, observer, None if is_right else True)
        # With any other status the view is wrong, or right, at either address.
        if self.views.get(observer, {}).get(subject) == "alive":
            self._recount(RulesChanged(now, is_step=False))

    def has_wrong_address(self, observer: str, subject: str) -> bool:
        """Return whether a peer lists a running node at an outdated address."""
        is_wrong = observer in self.wrong_addresses.get(subject, ())
        return is_wrong and self.lives.get(subject) == "running"

    def all_see_all(self, now: float) -> None:
        """Initialize the running nodes with converged member lists."""
        clusters: dict[str, dict[str, Seen]] = {}
        for observer in self.running:
            label = self.labels.get(observer, "")
            if label not in clusters:
                clusters[label] = dict.fromkeys(self.running_with(observer), "alive")
            self.views[observer] = Overlay(clusters[label])
            del self.views[observer][observer]
        for watch in self.watches:
            watch.recount(now)

    def cut_off(
        self,
        now: float,
        side: Iterable[str],
        others: Iterable[str],
        place: str,
        further: Iterable[Iterable[str]] = (),
    ) -> None:
        """Record the start of a partition between two sides, and any `further` ones."""
        self.before_change(now, "nodes")
        running = self.running
        sides = [
            [name for name in running if name in names]
            for names in map(set, (side, others, *further))
        ]
        for subjects in sides:
            observers = [name for far in sides if far is not subjects for name in far]
            for name in subjects:
                near = tuple(one for one in observers if not self.is_apart(one, name))
                self.outages.begin(Outage(name, "partition", place, now, near, {}))

    def excuse(self, names: Iterable[str]) -> None:
        """Exempt partitioned or stopped nodes from false positives."""
        for name in names:
            self._exempt_until[name] = math.inf

    def end_excuse(self, now: float, names: Iterable[str]) -> None:
        """Let the exemption of these nodes expire after the grace period."""
        for name in names:
            if name in self._exempt_until:
                self._exempt_until[name] = now + self._grace

    def saw(self, now: float, observer: str, subject: str, seen: Seen) -> None:
        """Record a member's new status as seen by an observer."""
        if observer == subject:
            return
        views = self.views.setdefault(observer, {})
        before = views.get(subject, "none")
        if before == seen:
            return
        self.before_change(now, "views")
        if subject in self.places.servers and observer in self.places.servers:
            self.before_change(now, "server-views")
        report = Report(now, observer, subject, seen)
        if seen == "failed":
            self._ever_failed.add(subject)
            self._on_failed(report)
        elif before == "failed":
            self._flap_tracker.unmarked(now, observer, subject)
            if seen == "left" and self.lives.get(subject) in ("running", "paused"):
                self.flaps.then_left[subject] = None
        self.timeline.put(views, subject, seen)
        if self.timeline.is_kept:
            self.timeline.add(ViewReported(report, before))
        for watch in self.watches:
            watch.observe(now, observer, subject, before, seen)
        for listener in self.listeners:
            listener(report)

    def saw_other(self, now: float, observer: str, member: str, status: str | None) -> None:
        """Set an entry of `other_views`, or remove it with None."""
        self.before_change(now, "views")
        if observer not in self.other_views:
            self.timeline.put(self.other_views, observer, {})
        self.timeline.put(self.other_views[observer], member, status)

    def saw_raft(self, now: float, server: str, view: RaftInfo | None) -> None:
        """Record a server's leader and peers. None means that it does not respond."""
        view = view and RaftInfo(view.leader, 0, view.peers, view.non_voters)
        if view != self.raft.get(server):
            self.before_change(now, "raft")
            self.timeline.put(self.raft, server, view)
            self.observer(RaftViewChanged(now, server, view))

    def saw_claim(self, now: float, server: str, *, is_leader: bool) -> None:
        """Record whether a server claims to be the leader."""
        self.before_change(now, "raft")
        if is_leader:
            self.leadership.elected(now, server, self.pool_of(server))
        else:
            self.leadership.stepped_down(now, server)

    def saw_health(self, now: float, node: str, score: int) -> None:
        """Record a node's local health score."""
        self.before_change(now, "health")
        self.timeline.put(self.health, node, score or None)

    def saw_clients(self, now: float, statuses: Mapping[str, str]) -> None:
        """Record the status of Nomad clients, as a leader reports it."""
        self.before_change(now, "errors")
        self.clients.saw(now, statuses)

    def saw_finish(self, now: float, node: str) -> None:
        """Record that a node's process has ended by itself, without an error."""
        self.before_change(now, "nodes")
        self.finished[node] = now

    def suspicion_ended(self, now: float, observer: str, ended: SuspicionEnded) -> None:
        """Record that an observer no longer suspects a member; see `SuspicionResolved`."""
        self.on_suspicion_ended(ended)
        is_close_call, cause = False, Blame(None).cause(now)
        if ended.outcome == "refuted" and not self.is_apart(observer, ended.node):
            left = round(max(ended.left, 0.0), 6)
            cause = self.faults.blame(now, observer, ended.node).cause(now)
            call = CloseCall(round(now, 6), observer, ended.node, left, ended.confirmations, *cause)
            is_close_call = self.close_calls.refuted(call, round(ended.reserve, 6))
        self.observer(SuspicionResolved(now, observer, ended, is_close_call, *cause))

    def saw_user_event(self, now: float, observer: str, name: str) -> None:
        """Record that a user event reached a node."""
        self.before_change(now, "news")
        self.timeline.append(self.deliveries.setdefault(name, {}).setdefault(observer, []), now)

    def saw_reply(self, now: float, node: str, query: str) -> None:
        """Record that a node's reply reached the sender of a query."""
        self.before_change(now, "news")
        self.timeline.append(self.replies.setdefault(query, {}).setdefault(node, []), now)

    def saw_error(self, now: float, observer: str, text: str) -> None:
        """Count an error that a node reported, and keep the first few messages."""
        self.before_change(now, "errors")
        self.error_count += 1
        self.observer(ErrorOccurred(now, observer, text))
        if len(self.errors) < ERRORS_KEPT_MAX:
            self.errors.append((now, observer, text))

    def watch(
        self,
        allowed: Allowed,
        now: float,
        kind_of: KindOf | None = None,
        *,
        follows_steps: bool = False,
    ) -> PairWatch:
        """Start counting the views that `allowed` does not permit; see `PairWatch`."""
        watch = PairWatch(
            self.lives, self.views, allowed, now, kind_of, follows_steps=follows_steps
        )
        self.watches.append(watch)
        return watch

    @contextmanager
    def briefly(self, begin: Callable[[], Begun]) -> Iterator[Begun]:
        """Yield the result of `begin`, and remove its watches and listeners afterwards.

        Any that other tasks add in the meantime are kept, since the run continues during a wait.
        """
        begun, subscriptions = self.subscribe(begin)
        try:
            yield begun
        finally:
            self.unsubscribe(subscriptions)

    def subscribe(self, begin: Callable[[], Begun]) -> tuple[Begun, Subscriptions]:
        """Return the result of `begin`, and the watches and callbacks that it has added."""
        followers = self.outages.followers
        watching, listening, following = len(self.watches), len(self.listeners), len(followers)
        begun = begin()
        added = self.watches[watching:], self.listeners[listening:], followers[following:]
        return begun, Subscriptions(*added)

    def unsubscribe(self, subscriptions: Subscriptions) -> None:
        """Stop notifying a check."""
        for watch in subscriptions.watches:
            self.watches.remove(watch)
        for listener in subscriptions.listeners:
            self.listeners.remove(listener)
        for follower in subscriptions.followers:
            self.outages.followers.remove(follower)

    def _on_failed(self, report: Report) -> None:
        subject, observer = report.subject, report.observer
        life = self.lives.get(subject, "absent")
        if self.lives.get(observer) != "running":
            return
        for outage in self.outages.undetected(observer, subject):
            self.timeline.put(outage.reported, observer, report.time - outage.time)
            if outage.cause == "kill":
                self.detections.append(outage.reported[observer])
                self.kills_detected += len(outage.reported) == 1
        if life in ("absent", "killed") or self.is_apart(observer, subject):
            return
        self._flap_tracker.marked_failed(report.time, observer, subject)
        if life == "left":
            return
        if life == "paused" or self._is_exempt(subject, report.time):
            self.excused_reports += 1
        else:
            self.false_positives.append(report)

    def _is_exempt(self, name: str, now: float) -> bool:
        if self._exempt_until and self.converged.holds_since is not None:
            self._exempt_until = {one: end for one, end in self._exempt_until.items() if end > now}
        return name in self._exempt_until

    def kind_of(self, subject: str) -> Hashable:
        """Return the properties of a subject that `expected_view` depends on."""
        if subject in self.wrong_addresses:
            return subject
        return self.lives.get(subject), self.labels.get(subject, "")

    def expected_view(self, observer: str, subject: str) -> Container[str] | None:
        """Return the correct statuses for a pair; None if any is valid, as for a paused member."""
        lives = self.lives
        if lives.get(observer) != "running" or observer == subject:
            return None
        match lives.get(subject, "absent"):
            case "running":
                if self.is_apart(observer, subject):
                    return DEAD
                return () if observer in self.wrong_addresses.get(subject, ()) else ALIVE
            case "killed" | "left":
                return DEAD
            case _:
                return None
