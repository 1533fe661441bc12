"""Every state of a run, rebuilt from the JSON of its record without any code of swimnomad."""

import json
import math
from dataclasses import dataclass, field, replace
from itertools import product
from typing import NamedTuple

RESOLUTION = 0.0015
"""Seconds by which a difference of two rounded timestamps may be off, with a margin."""


@dataclass(frozen=True)
class State:
    """The cluster after one line of the record. Nodes are numbers."""

    time: float = 0.0
    lives: dict = field(default_factory=dict)
    views: dict = field(default_factory=dict)
    leaving: dict = field(default_factory=dict)
    leaders: dict = field(default_factory=dict)
    peers: dict = field(default_factory=dict)
    health: dict = field(default_factory=dict)

    def nodes(self, *lives):
        return {node for node, life in self.lives.items() if life in lives}

    @property
    def running(self):
        return self.nodes("running")

    def status(self, observer, subject):
        return "alive" if observer == subject else self.views.get((observer, subject), "none")

    def checked_status(self, observer, subject):
        """Return the status as checks see it: a running node that is leaving is not alive."""
        status = self.status(observer, subject)
        is_leaving = observer != subject and self.leaving.get((observer, subject))
        return "leaving" if is_leaving and status == "alive" and subject in self.running else status

    def after(self, time, kind, *fields):
        """Return the state after a line."""
        match kind, fields:
            case "life", (node, "running") if self.lives.get(node) != "paused":
                changes = {
                    "lives": {node: "running"},
                    "views": {(node, other): "none" for other in self.lives},
                    "leaving": {(node, other): False for other in self.lives},
                    "leaders": {node: None},
                    "health": {node: 0},
                }
            case "life", (node, life):
                changes = {"lives": {node: life}}
            case "meets", (observer, subjects):
                observers = subjects if observer is None else [observer]
                changes = {"views": dict.fromkeys(product(observers, subjects), "alive")}
            case "sees", (observer, subject, seen, *_) if seen != "suspect":
                changes = {"views": {(observer, subject): seen}}
            case "leaving", (observer, subject, is_leaving):
                changes = {"leaving": {(observer, subject): is_leaving}}
            case "follows", (node, leader, peers):
                changes = {"leaders": {node: leader}, "peers": {node: set(peers)}}
            case "health", (node, score):
                changes = {"health": {node: score}}
            case _:
                return self
        tables = {name: getattr(self, name) | items for name, items in changes.items()}
        return replace(self, time=time, **tables)


class Step(NamedTuple):
    id: str
    word: str
    nodes: set
    start: float
    returned_by: float
    """The time of the next event after its line, which is written when it returns."""
    over: float
    """When its link fault ended."""
    text: str

    @property
    def is_cut(self):
        return self.word == "partition" or self.text.startswith("block all traffic to and from")


class Change(NamedTuple):
    """A new status in a member list, with the state that has it."""

    time: float
    observer: int
    subject: int
    status: str
    state: State


class History:
    def __init__(self, path):
        _, *lines, ending = map(json.loads, path.read_text().splitlines())
        self.lines, self.end = lines, ending["end"]
        self.numbers = {line[3]: line[2] for line in lines if line[1] == "node"}
        self.decided_at = {line[5]: line[0] for line in lines if line[1] == "check"}
        """The run's own claim, by the text of the result. The oracle does not read it."""
        self.states, self.changes, self.steps = [State()], [], []
        self.transitions = []
        """Each line, with the states before and after it."""
        over = {line[2]: line[0] for line in lines if line[1] == "over"}
        for position, line in enumerate(lines):
            before, state = self.states[-1], self.states[-1].after(*line)
            self.transitions.append((line, before, state))
            if state is not before:
                self.states.append(state)
            if line[1] in ("sees", "meets") and line[2] is not None:  # Not the initial lists.
                self.changes += [
                    Change(state.time, *pair, state.status(*pair), state)
                    for pair in state.views
                    if state.status(*pair) != before.status(*pair)
                ]
            elif line[1] == "step":
                start, _, name, word, text, nodes, _ = line
                later = (one[0] for one in lines[position:] if one[1] in ("sent", "sees", "life"))
                ends = next(later, self.end), over.get(name, math.inf)
                self.steps.append(Step(name, word, set(nodes), start, *ends, text))

    def step(self, name):
        return next(step for step in self.steps if step.id == name)

    def position(self, step):
        """Return the index of the line of a step that does not wait."""
        return next(n for n, line in enumerate(self.lines) if line[1:3] == ["step", step.id])

    def at_step(self, step):
        """Return the state at the line of such a step. It includes the step's own changes."""
        return self.transitions[self.position(step)][1]

    def at(self, time):
        """Return the state after all lines up to a time."""
        return [state for state in self.states if state.time <= max(time, 0) + 1e-9][-1]

    def between(self, start, end):
        """Return every state that may have existed from `start` to `end`, however briefly."""
        start, end = start - RESOLUTION, end + RESOLUTION
        return [
            self.at(start),
            *(state for state in self.states if max(start, 0) < state.time <= end),
        ]

    def lasting(self, start):
        """Return the states that have certainly existed for a while from `start` on."""
        times = {start, *(state.time for state in self.states if state.time > start)}
        return [replace(self.at(time), time=time) for time in sorted(times)]

    def fault_end(self, step):
        """Return when the fault of a step has ended, or infinity."""
        if step.word not in ("kill", "pause", "rolling"):
            return step.over
        is_down, first = False, self.at(step.start - RESOLUTION)
        for state in self.states[self.states.index(first) :]:
            if is_down and step.nodes <= state.running:
                return state.time
            is_down |= not step.nodes <= state.running
        return math.inf

    def partitions(self, time):
        """Return the partitions that are active at a time."""
        steps = (step for step in self.steps if step.is_cut)
        return [step for step in steps if step.start <= time <= step.over]
