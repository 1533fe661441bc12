"""A second opinion on verdicts: the rules of the manual, applied to every state of a record.

It is slow on purpose, and imports nothing from swimnomad. A record has only milliseconds, and the
manual gives only bounds for how long a passing check is watched. Where that matters, the oracle
evaluates both extremes, and has no verdict if they differ.
"""

import math
from functools import cache
from itertools import groupby, pairwise, permutations
from typing import NamedTuple

from tests.scenario.verdicts.figures import LIVE, is_converged
from tests.scenario.verdicts.history import RESOLUTION

STEP_DOWN_TIME = 0.5
STEADY_TIME = 0.1
LIMIT_STARTS_AFTER_FAULT = ("converged", "agree", "peers")
FAULTS = ("kill", "pause", "partition", "block", "loss")
EVENT_CHECKS = ("detected", "transitions", "dissemination")


class Bounds(NamedTuple):
    """The documented times of the cluster's settings, in seconds."""

    detection: float
    convergence: float
    election: float
    grace: float


class Opinion(NamedTuple):
    passed: bool | None
    times: tuple = ()
    """The possible values of `after_s` or, for a failed `always`, of the first wrong time."""


def unanimous(verdicts):
    verdicts = set(verdicts)
    return verdicts.pop() if len(verdicts) == 1 else None


def origin_of(history, scenario):
    first = scenario["steps"][0]
    return history.step(first["id"]).start - first["at"]


class Oracle:
    """Judges one check, which is given as in a scenario file, with times in seconds."""

    def __init__(self, history, scenario, check, bounds, figures):
        self.detected_pairs = cache(self.detected_pairs)
        self.history, self.check, self.figures = history, check, figures
        self.bounds = bounds
        """The bounds for the initial number of nodes, and for the final one."""
        self.word, self.arguments = next(iter(check.items()))
        self.holds = getattr(self, self.word.replace("-", "_"))
        self.written = {step["id"]: next(iter(step.values())) for step in scenario["steps"]}
        self.origin = origin_of(history, scenario)
        self.step = history.step(check["of"]) if "of" in check else None
        self.start = self.step.start if self.step else self.origin

    def opinion(self):
        if self.word != "dissemination":
            return self.exact_opinion()
        # The record's times are rounded, so a spread next to the limit decides nothing.
        opinions = []
        for margin in (-RESOLUTION, RESOLUTION):
            self.spread_max = self.arguments["max"] + margin
            opinions.append(self.exact_opinion())
        return opinions[0] if opinions[0] == opinions[1] else Opinion(None)

    def exact_opinion(self):
        history, check = self.history, self.check
        time = self.origin + check["at"] if "at" in check else history.end
        if self.word in ("flaps", "false-positives", "leader-changes"):
            certain, _ = self.holds(self.start + RESOLUTION, time - RESOLUTION)
            _, possible = self.holds(self.start - RESOLUTION, time + RESOLUTION)
            return Opinion(unanimous(n <= self.arguments["max"] for n in (certain, possible)))
        if "always" in check:
            return self.always()
        if "within" in check:
            return self.within()
        return Opinion(unanimous(map(self.holds, history.between(time, time))))

    # --- timing -----------------------------------------------------------------------------------

    def always(self):
        history, start = self.history, self.start
        brief = [one.time for one in history.between(start, history.end) if not self.holds(one)]
        for state in history.lasting(start):
            if not self.holds(state):
                return Opinion(False, tuple(max(one, start) for one in brief if one <= state.time))
        return Opinion(None if brief else True)

    def within(self):
        history, step = self.history, self.step
        is_timed = "for" in self.written[step.id] and self.word in LIMIT_STARTS_AFTER_FAULT
        if is_timed or (step.word == "rolling" and self.word not in EVENT_CHECKS):
            self.start = history.fault_end(step)
        deadline = self.start + self.check["within"]
        (shortest, _), (_, longest) = (self.watch_times(deadline, one) for one in self.bounds)
        steady = STEADY_TIME if self.word in ("leader", "peers") else 0
        possible = [
            since
            for since, until, is_new in self.periods(history.between(self.start, history.end))
            if since <= deadline + RESOLUTION and (is_new or until >= shortest - RESOLUTION)
        ]
        for since, until, is_new in self.periods(history.lasting(self.start)):
            is_final = until > max(longest, since + steady) + RESOLUTION or (
                is_new and not self.expects_health
            )
            if since < deadline - RESOLUTION and is_final:
                late = history.between(deadline, longest) if deadline < longest < until else ()
                if not all(map(self.holds, late)):  # It was wrong for less than the resolution.
                    return Opinion(None)
                times = [since, *(time for time in possible if time <= max(since, longest))]
                return Opinion(True, tuple(self.measured(time) - self.start for time in times))
        return Opinion(None if possible else False)

    def periods(self, states):
        """Yield the start and end of each passing period, and whether a failing one precedes it."""
        runs = [(holds, next(run).time) for holds, run in groupby(states, self.holds)]
        for number, ((holds, since), (_, until)) in enumerate(pairwise([*runs, (None, math.inf)])):
            if holds:
                yield max(since, self.start), until, number > 0

    @property
    def expects_health(self):
        if self.word in EVENT_CHECKS or self.arguments.get("none"):
            return False
        return "alive" in self.arguments.get("as", ["alive"])

    def watch_times(self, deadline, bounds):
        """Return the earliest and the latest end of the time in which a pass proves nothing."""
        history, step = self.history, self.step
        shortest = longest = self.start + 2 * RESOLUTION
        if self.word in EVENT_CHECKS:
            return shortest, longest
        slowest = bounds.detection if self.expects_health else bounds.convergence
        reaction = bounds.election if self.word == "leader" else slowest
        if self.expects_health:
            for fault in (one for one in history.steps if one.word in FAULTS):
                if fault.start <= max(step.returned_by, self.start):
                    longest = max(longest, fault.start + reaction)
                end = history.fault_end(fault) + (0 if fault.word == "kill" else bounds.grace)
                if fault is step or fault.start < self.start:
                    shortest = max(shortest, min(fault.start + reaction, end))
            longest = max(longest, step.returned_by) if step.word == "leave" else longest
        elif step.word != "query":
            shortest = longest = self.start + reaction
        # No check is decided after both its limit and a later disturbance.
        later = [one.start for one in history.steps if one is not step and one.word != "query"]
        later += [
            one.start + self.written.get(one.id, {}).get("for", math.inf) for one in history.steps
        ]
        later += map(history.fault_end, history.steps)
        first = min((time for time in later if time > self.start - RESOLUTION), default=math.inf)
        certain = min((time for time in later if time > self.start + RESOLUTION), default=math.inf)
        return min(shortest, max(deadline, first)), min(longest, max(deadline, certain))

    def measured(self, time):
        """Return the time of the event that a check reports if it passes at `time`."""
        if self.word not in EVENT_CHECKS:
            return time
        events = getattr(self, f"{self.word}_events")(time)
        return max((event.time for event in events), default=self.start)

    # --- states -----------------------------------------------------------------------------------

    @property
    def subject(self):
        return self.history.numbers[self.arguments["of"]]

    def observers(self, state):
        names = self.arguments.get("seen-by", self.history.numbers)
        return state.running & {self.history.numbers[name] for name in names}

    def converged(self, state):
        return is_converged(state)

    def agree(self, state):
        return all(
            state.status(one, node) == state.status(other, node)
            and state.leaving.get((one, node), False) == state.leaving.get((other, node), False)
            for one, other in permutations(state.running, 2)
            for node in state.lives
        )

    def status(self, state):
        observers = self.observers(state) - {self.subject}
        wanted = self.arguments["as"]
        status = state.status if "left" in wanted else state.checked_status
        return all(status(one, self.subject) in wanted for one in observers)

    def health_score(self, state):
        return all(state.health[node] <= self.arguments["max"] for node in state.running)

    def leader(self, state):
        leaders = {state.leaders[server] for server in self.observers(state)}
        if self.arguments.get("none"):
            return leaders == {None}
        return len(leaders) == 1 and leaders <= self.observers(state)

    def peers(self, state):
        lists = (state.peers.get(node, set()) - state.nodes("paused") for node in state.running)
        return all(peers == state.running for peers in lists) and self.converged(state)

    # --- sequences --------------------------------------------------------------------------------

    def changes(self, start, end):
        return [change for change in self.history.changes if start <= change.time <= end]

    def transitions_events(self, time):
        return [one for one in self.changes(self.start, time) if one.subject == self.subject]

    def transitions(self, state):
        before, events = (
            self.history.at(self.start - RESOLUTION),
            self.transitions_events(state.time),
        )
        for observer in state.running - {self.subject}:
            first = before.status(observer, self.subject)
            is_listed = observer in before.nodes("running", "paused") and first != "none"
            later = [event.status for event in events if event.observer == observer]
            if [first] * is_listed + later != self.arguments["as"]:
                return False
        return True

    def dissemination_events(self, time):
        firsts = {}
        for event in self.transitions_events(time):
            if event.status == self.arguments["as"]:
                firsts.setdefault(event.observer, event)
        return list(firsts.values())

    def dissemination(self, state):
        events = self.dissemination_events(state.time)
        is_complete = state.running - {self.subject} <= {event.observer for event in events}
        return is_complete and events[-1].time - events[0].time <= self.spread_max

    def detected_pairs(self, time):
        """Return each peer that must have detected a node by a time, with that node."""
        history, nodes = self.history, self.step.nodes
        first, end = history.at_step(self.step), min(time, history.fault_end(self.step))
        pairs = {
            (peer, node)
            for peer in first.nodes("running", "paused")
            for node in (first.running if self.step.word == "partition" else nodes)
            if (peer in nodes) != (node in nodes)
        }
        subjects = {node for _, node in pairs}
        for _, before, state in history.transitions[history.position(self.step) :]:
            if state.time > time:
                break
            pairs = {pair for pair in pairs if state.lives[pair[0]] in ("running", "paused")}
            # A new process takes part once it has heard of the node.
            pairs |= {
                (peer, node)
                for peer in state.running
                for node in subjects
                if state.time <= end
                and (peer in nodes) != (node in nodes)
                and before.status(peer, node) != state.status(peer, node) == "alive"
            }
        return pairs

    def detected_events(self, time):
        firsts = {}
        for event in self.changes(self.start, min(time, self.history.fault_end(self.step))):
            pair = event.observer, event.subject
            is_counted = event.status == "failed" and event.observer in event.state.running
            if is_counted and pair in self.detected_pairs(event.time):
                firsts.setdefault(pair, event)
        return list(firsts.values())

    def detected(self, state):
        known = {(event.observer, event.subject) for event in self.detected_events(state.time)}
        first = self.history.at_step(self.step)
        return all(
            pair in known or (first.status(*pair) == "failed" and first.lives[pair[0]] in LIVE)
            for pair in self.detected_pairs(state.time)
            if pair[0] in state.running
        )

    # --- counts, as a lower and an upper bound ----------------------------------------------------

    def flaps(self, start, end):
        return sorted(sum(start <= t <= end for t in one.flap_starts) for one in self.figures)

    def false_positives(self, start, end):
        return sorted(sum(start <= t <= end for t in one.false_positives) for one in self.figures)

    def leader_changes(self, start, end):
        count = sum(start <= time <= end for time, _ in elections(self.history)[1:])
        return count, count


def elections(history):
    """Return the time and the winner of each election."""
    return [
        (state.time, node)
        for before, state in pairwise(history.states)
        for node, leader in state.leaders.items()
        if leader == node != before.leaders.get(node)
    ]


def minority_since(history, node, time):
    """Return since when partitions have left a node among at most half of the running ones."""
    if time < math.inf:
        state = [state for state in history.states if state.time <= time][-1]
        running = side = state.nodes("running") | {node}
        for step in history.partitions(time):
            side = {other for other in side if (other in step.nodes) == (node in step.nodes)}
            if 2 * len(side) <= len(running):
                return step.start
    return time


def longest_time_without_leader(history):
    terms, led = elections(history), []
    for (elected, node), (replaced, _) in pairwise([*terms, (math.inf, None)]):

        def role(state, node=node):
            if state.lives[node] in ("paused", "killed"):
                return state.lives[node]
            return "leader" if state.leaders[node] == node else "follower"

        states = [state for state in history.lasting(elected) if state.time < replaced]
        roles = [(name, next(run).time) for name, run in groupby(states, role)]
        for (name, start), (then, end) in pairwise([*roles, ("replaced", replaced)]):
            was_deposed_in_pause = start > elected and end - start < STEP_DOWN_TIME
            if name != "leader" or (was_deposed_in_pause and then == "follower"):
                continue
            # A leader that loses its office in a minority has committed nothing since then.
            led.append((start, max(start, minority_since(history, node, end))))
    gaps = (start - end for (_, end), (start, _) in pairwise([*led, (history.end, None)]))
    return max(0.0, *gaps)
