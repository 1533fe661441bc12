"""A second opinion on figures: "What is counted" in the manual, applied to the lines of a record.

It imports nothing from swimnomad, and reads neither the result nor a line's `close call` field. A
record has only milliseconds, so `margin` moves every threshold to one side.
"""

import math
from dataclasses import dataclass, field
from typing import NamedTuple

LIVE = ("running", "paused")
LOSS_RATE = 0.9


class Timing(NamedTuple):
    probe_interval: float
    probe_timeout: float
    grace: float


@dataclass
class Fault:
    word: str
    start: float
    end: float
    nodes: set | None
    """None for the whole network."""
    is_cut: bool = False
    known: set = field(default_factory=set)
    """The nodes that had started by its end."""

    @property
    def stops_process(self):
        return self.word in ("killed", "left")

    def is_on(self, node):
        return not self.is_cut and self.nodes is not None and node in self.nodes

    def blocks(self, one, other):
        """Return whether it blocks traffic between two nodes. Later nodes are among the others."""
        if self.word not in ("partition", "block"):
            return False
        return {one, other} <= self.known and (one in self.nodes) != (other in self.nodes)

    def silences(self, subject, peer):
        has_no_process = self.word in ("killed", "left", "paused") and subject in self.nodes
        return has_no_process or self.blocks(subject, peer)


class Accusation(NamedTuple):
    accuser: int
    incarnation: int
    probe_start: float


@dataclass
class Episode:
    node: int
    is_across: bool
    start: float
    end: float | None = None
    marked: set = field(default_factory=set)


@dataclass
class Crash:
    node: int
    time: float
    observers: set
    seconds: dict = field(default_factory=dict)
    is_over: bool = False


class Figures:
    """The failure events, close calls, detection times and convergence of one record."""

    def __init__(self, history, timing, origin, margin):
        self.history, self.timing, self.origin, self.margin = history, timing, origin, margin
        self.faults = [*link_faults(history), *process_faults(history)]
        self.false_positives, self.close_calls, self.excused = [], 0, 0
        self.episodes, self.crashes = [], []
        self.reasons = {}
        """The accusation behind each suspect or failed entry, by observer and subject."""
        self.adopted = []
        """Each subject and accusation on which a node has acted, in order."""
        self.interrupted = {}
        for line, before, state in history.transitions:
            self.now, self.before, self.state = line[0], before, state
            if handler := getattr(self, f"on_{line[1]}", None):
                handler(*line[2:])
            if state is not before:
                self.end_episodes(line)

    # --- lines ------------------------------------------------------------------------------------

    def on_life(self, node, life):
        if life == "running":
            self.resume(node)
        if life == "running" and self.before.lives.get(node) != "paused":
            self.reasons = {pair: one for pair, one in self.reasons.items() if pair[0] != node}
        for crash in self.crashes:
            crash.is_over |= crash.node == node and life == "running"
            if life in ("killed", "left"):
                crash.observers.discard(node)
        if life == "killed":
            self.crashes.append(Crash(node, self.now, self.state.nodes(*LIVE)))
        for episode in self.open_episodes(node) if life != "running" else ():
            if life != "paused" or not episode.is_across:
                episode.end = self.now

    def on_meets(self, observer, subjects):
        for subject in subjects if observer is not None else ():
            self.on_sees(observer, subject, "alive")

    def on_sees(self, observer, subject, seen, incarnation=None, accuser=None):
        is_news = self.before.status(observer, subject) != seen
        if seen == "suspect":
            self.adopt(observer, subject, self.origin_of(observer, subject, incarnation, accuser))
        elif seen != "failed":
            self.reasons.pop((observer, subject), None)
            for crash in self.open_crashes(subject) if seen == "alive" and is_news else ():
                crash.observers.add(observer)
        elif is_news:
            accusation = self.reason(observer, subject, incarnation)
            self.adopt(observer, subject, accusation)
            if accusation is None:  # Only news of a leave can arrive without a suspicion.
                assert self.state.lives[subject] == "left"
                accusation = Accusation(observer, incarnation, self.now - self.timing.grace)
            if observer in self.state.running:
                self.on_failure_event(observer, subject, accusation)

    def on_suspicion(self, observer, subject, _confirmations, _left, outcome, *_):
        if outcome == "refuted":
            faults = self.possible_causes(self.reason(observer, subject, None))
            self.close_calls += not any(f.stops_process and subject in f.nodes for f in faults)

    # --- accusations ------------------------------------------------------------------------------

    def origin_of(self, observer, subject, incarnation, accuser):
        if accuser == observer:
            rounds = self.state.health[observer] + 1
            length = rounds * self.timing.probe_interval + self.timing.probe_timeout
            return Accusation(accuser, incarnation, self.now - length)
        named = self.reasons.get((accuser, subject))
        is_current = named and named.incarnation == incarnation
        return named if is_current else self.latest(subject, incarnation)

    def latest(self, subject, incarnation=None):
        found = (one for node, one in reversed(self.adopted) if node == subject)
        return next((one for one in found if incarnation in (None, one.incarnation)), None)

    def reason(self, observer, subject, incarnation):
        own = self.reasons.get((observer, subject))
        if own and incarnation in (None, own.incarnation):
            return own
        return self.latest(subject, incarnation) or own or self.latest(subject)

    def adopt(self, observer, subject, accusation):
        if accusation:
            self.reasons[observer, subject] = accusation
            self.adopted.append((subject, accusation))

    def lasts_a_probe(self, fault, now):
        return min(fault.end, now) - fault.start + self.margin >= self.timing.probe_timeout

    def is_announced(self, fault):
        return fault.word == "left" and fault.start <= self.now + self.margin

    def possible_causes(self, accusation):
        return [
            fault
            for fault in self.faults
            if fault.end + self.margin >= accusation.probe_start
            and (self.lasts_a_probe(fault, self.now) or self.is_announced(fault))
        ]

    def blame(self, observer, subject, accusation):
        """Return the fault to which a flap is attributed, or None."""
        ranked = []
        for fault in self.possible_causes(accusation):
            is_over = fault.end + self.margin <= self.now
            is_on_peer = fault.is_on(observer) or fault.is_on(accusation.accuser)
            if fault.is_cut and fault.blocks(observer, subject):
                rank = 2 if is_over else 0
            elif fault.is_on(subject):
                rank = 2 if is_over else 1
            elif is_on_peer and not fault.stops_process:
                rank = 4 if is_over else 3
            elif fault.nodes is None or fault.blocks(accusation.accuser, subject):
                rank = 4
            else:
                continue
            rate = LOSS_RATE if fault.word == "loss" else 1
            # The run did not know yet when an active fault would end.
            end = fault.end if is_over else math.inf
            ranked.append(((rank, -rate, -end, -fault.start), fault))
        return min(ranked, key=lambda pair: pair[0])[1] if ranked else None

    # --- failure events ---------------------------------------------------------------------------

    def open_crashes(self, node):
        return [crash for crash in self.crashes if crash.node == node and not crash.is_over]

    def open_episodes(self, node):
        return [one for one in self.episodes if one.node == node and one.end is None]

    def on_failure_event(self, observer, subject, accusation):
        for crash in self.open_crashes(subject):
            if observer in crash.observers:
                crash.seconds.setdefault(observer, self.now - crash.time)
        life = self.state.lives[subject]
        if life not in LIVE:
            return
        is_excused = life == "paused" or any(
            fault.silences(subject, accusation.accuser) or fault.silences(subject, observer)
            for fault in self.possible_causes(accusation)
        )
        self.excused += is_excused
        self.false_positives += [] if is_excused else [self.now]
        self.add_to_episode(observer, subject, self.blame(observer, subject, accusation))

    def add_to_episode(self, observer, subject, fault):
        is_across = bool(fault and fault.is_cut and fault.blocks(observer, subject))
        episode = next((e for e in self.open_episodes(subject) if e.is_across == is_across), None)
        if episode is None and fault and fault.stops_process and fault.end <= self.now:
            statuses = {self.before.status(peer, subject) for peer in self.before.running}
            if statuses & {"failed", "left"}:
                return
        if episode and observer in episode.marked:
            episode.end, episode = self.now, None
        if episode is None:
            self.episodes.append(episode := Episode(subject, is_across, self.now))
        episode.marked.add(observer)

    def end_episodes(self, line):
        """End the episodes whose node none of their running observers lists as failed."""
        for episode in self.episodes:
            peers = episode.marked & self.state.running
            listing = (self.state.status(peer, episode.node) for peer in peers)
            if episode.end is None and "failed" not in listing:
                episode.end = self.now
                if line[1] == "life" and line[3] == "paused":
                    self.interrupted.setdefault(line[2], []).append(episode)

    def resume(self, node):
        for episode in self.interrupted.pop(node, ()):
            is_brief = self.now - episode.end + self.margin < self.timing.probe_timeout
            has_next = any(
                e.is_across == episode.is_across for e in self.open_episodes(episode.node)
            )
            if is_brief and not has_next and self.state.lives[episode.node] in LIVE:
                episode.end = None

    # --- totals -----------------------------------------------------------------------------------

    @property
    def flap_starts(self):
        return [episode.start for episode in self.episodes if not episode.is_across]

    @property
    def detection_times(self):
        return sorted(seconds for crash in self.crashes for seconds in crash.seconds.values())

    def convergence(self):
        """Return the seconds from the last change until the lists were right for good, or None."""
        since = None
        for state in reversed(self.history.states):
            if not is_converged(state):
                break
            since = state.time
        if since is None:
            return None
        end = self.history.end
        changes = [step.start for step in self.history.steps if step.word == "start"]
        for fault in self.faults:
            if fault.stops_process or self.lasts_a_probe(fault, end):
                changes += [time for time in (fault.start, fault.end) if time <= end]
        earlier = [time for time in changes if time <= since + max(self.margin, 0)]
        if earlier:
            return max(since - max(earlier), 0)
        return 0 if changes else max(since - self.origin, 0)


def is_converged(state):
    return all(
        (state.checked_status(observer, node) == "alive") == (node in state.running)
        for observer in state.running
        for node in state.nodes("running", "killed", "left")
    )


def link_faults(history):
    for step in history.steps:
        if step.word in ("partition", "block", "loss"):
            nodes = None if "on every link" in step.text else step.nodes
            yield Fault(
                step.word,
                step.start,
                step.over,
                nodes,
                step.is_cut,
                set(history.at(step.over).lives),
            )


def process_faults(history):
    faults, current = [], {}
    for time, kind, *fields in history.lines:
        if kind == "life":
            node, life = fields
            if node in current:
                current.pop(node).end = time
            if life != "running":
                faults.append(current.setdefault(node, Fault(life, time, math.inf, {node})))
    return faults
