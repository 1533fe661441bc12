"""The short summary shown at the top of a result in the terminal, the report and the lab."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from swimnomad.base.texts import printable
from swimnomad.scenario.results.availability import (
    describe_leader,
    describe_mtu,
    describe_writes,
    was_unavailable,
)
from swimnomad.scenario.results.clients_down import describe_clients
from swimnomad.scenario.results.executed import ExecutedStep, describe_nodes, describe_steps
from swimnomad.scenario.results.flap_text import FAULT_NOUNS, describe_flaps
from swimnomad.scenario.runtime.agent_warnings import WARNING_TEXTS
from swimnomad.scenario.runtime.check_context import wrong_views
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.fault_log import ENDS_PROCESS, NETWORK_LOSS, Fault
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.linearizability import AccessOutcome
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.prose import all_of, listed, plural
from swimnomad.scenario.spec.targets import some_names
from swimnomad.scenario.spec.units import show_seconds

SENTENCES_MAX = 5
CLAUSES_MAX = 3
"""Maximum number of regions, events or queries per sentence."""
STOPPED_NODES_MAX = 100
"""Maximum number of stopped nodes whose final status is looked up. Each lookup is O(n)."""
EPSILON = 1e-6


@dataclass(frozen=True)
class Summary:
    """The inputs for a run's summary.

    On the model, `facts` holds no member lists, and the clauses that need them are left out.
    """

    scenario: Scenario
    result: Result
    facts: Facts
    steps: Sequence[ExecutedStep]
    now: float
    converged_since: float | None
    is_over: bool
    """False while the run continues, as in the lab."""
    has_failed_step: bool
    causes: Mapping[str, str] = field(default_factory=dict)
    """Why a region has no leader, for those where that is known."""

    def sentences(self) -> tuple[str, ...]:
        """Return the sentences. Flaps usually come first, and availability follows the steps."""
        flaps = [flap for flap in self.result.flap_episodes if not flap.across_partition]
        done = describe_steps(self.scenario, self._shown_steps(), self.result, self.now)
        if self.has_failed_step and self.is_over:
            done += "; a step failed" + (
                "" if self.scenario.exact_timing else ", so the run ended early"
            )
        if errors := self.result.app_errors:  # The failed node's crash would only distract.
            where = f"on {errors[0].node} at {show_seconds(errors[0].time_s)}"
            failed = f"the application failed {where} with {errors[0].error.rstrip('.')}"
            return self._sentence([failed]), self._sentence([done])
        if self.facts.has_app_timings:
            done += "; members used the timings given to join(), which time limits do not reflect"
        failures = [*self._kills(), *self._partitions()]
        if flaps:
            parts = [[describe_flaps(flaps, self._name)], [done], failures]
        else:
            parts = [[done], failures, [self._no_flaps()]]
        service = [*self._leaders(), *self._clients(), *self._messages()]
        service += map(describe_mtu, self.result.mtu[:CLAUSES_MAX])
        writes = self.result.write_outages
        if flaps and any(one.source for one in writes):  # The scenario asks about writes.
            parts[:2] = parts[1], parts[0]
        is_early = writes or was_unavailable(self.result)
        if writes and any(step.word == "disk" for step in self.steps):  # Gossip needs no disk.
            parts.insert(0, service)
        else:
            parts.insert(parts.index([done]) + 1 if is_early else len(parts), service)
        recovery = [self._convergence(), *self._failed_members(), *self._final_statuses()]
        parts += [
            list(self._warnings()),
            [*recovery, *self._checked("peers", "health-score")],
        ]
        if self.facts.clients.lives:
            parts.insert(0, list(describe_clients(self.facts, self.scenario.cluster.agent_values)))
        parts = [clauses for clauses in parts if clauses]
        if len(parts) > SENTENCES_MAX + bool(self.facts.clients.lives):
            del parts[-2]  # The terminal and the report also list the warnings on their own.
        return tuple(self._sentence(clauses) for clauses in parts)

    def _sentence(self, clauses: Iterable[str]) -> str:
        text = "; ".join(clauses)
        first = text.partition(" ")[0].rstrip(",")
        # Node names are case-sensitive. On the model they are known only from flaps and steps.
        is_name = first in self.facts.processes or "-" in first
        return printable(f"{text if is_name else text[0].upper() + text[1:]}.")

    def _name(self, nodes: Collection[str]) -> str:
        return describe_nodes(nodes, self.scenario, self.result.nodes)

    def _members(self, names: Sequence[str]) -> str:
        """Name a few members, or count them."""
        replaced = len(self.facts.successors)
        if len(names) == 1 or not all(name in self.facts.successors for name in names):
            return some_names(names)
        return (all_of if len(names) == replaced else plural)(len(names), "replaced member")

    def _member_faults(self) -> list[Fault]:
        """Return the faults, except for those that affect only Nomad's clients."""
        clients, faults = self.facts.clients.lives.keys(), self.facts.faults.all
        return [one for one in faults if not (one.nodes and clients >= set(one.nodes))]

    def _shown_steps(self) -> list[ExecutedStep]:
        """Return the steps, excluding user events that only serve as markers for checks."""
        checks = [expectation.word for expectation in self.scenario.expect]
        has_events = not checks or "event-delivered" in checks
        return [step for step in self.steps if has_events or step.word != "event"]

    # --- who was marked failed --------------------------------------------------------------------

    def _kills(self) -> Iterator[str]:
        kills = [fault.nodes or () for fault in self._member_faults() if fault.word == "kill"]
        count, detection = sum(map(len, kills)), self.result.detection
        if not count:
            return
        node = next(iter(kills[0]))
        if detection.p50_s is None or detection.max_s is None:
            what = f"the crash of {node}" if count == 1 else f"any of the {count:,} crashes"
            yield f"no peer {'detected' if self.is_over else 'has detected'} {what}"
            return
        median, longest = show_seconds(detection.p50_s), show_seconds(detection.max_s)
        after = median if median == longest else f"a median of {median}, at most {longest}"
        if count == 1:
            is_all = detection.count == self.result.nodes - 1
            peers = (all_of if is_all else plural)(detection.count, "peer")
            yield f"{peers} marked {node} failed after {after}"
        else:
            detected = self.facts.kills_detected or count
            which = (
                all_of(count, "crash")
                if detected == count
                else f"{detected:,} of {count:,} crashes"
            )
            yield f"peers detected {which} after {after}"

    def _partitions(self) -> Iterator[str]:
        episodes = [flap for flap in self.result.flap_episodes if flap.across_partition]
        if episodes:
            nodes = dict.fromkeys(flap.node for flap in episodes)
            first = min(flap.start_s - (flap.fault_start_s or 0.0) for flap in episodes)
            yield (
                f"as expected, {self._name(nodes)} {'was' if len(nodes) == 1 else 'were'} marked "
                f"failed across the partition, the first after {show_seconds(first)}"
            )

    def _no_flaps(self) -> str:
        result = self.result
        if any(flap.across_partition for flap in result.flap_episodes):
            text = "no node was marked failed by a peer on its own side"
        else:
            text = f"no {'live ' if result.detection.count else ''}node was marked failed"
        if (call := result.closest_call) is None:
            return text
        count = result.close_calls or 0
        spare = f"with {show_seconds(call.left_s)} to spare"
        if count == 1:
            return f"{text}; {call.member} was suspected once and refuted the suspicion {spare}"
        return (
            f"{text}; {count:,} suspicions were refuted in time, "
            f"the closest by {call.member} {spare}"
        )

    # --- leaders and requests ---------------------------------------------------------------------

    def _leaders(self) -> Iterator[str]:
        regions = self.facts.leadership.regions
        because = {name: f", because {cause}" for name, cause in self.causes.items()}
        if self.scenario.cluster.raft and not regions:
            yield "no leader was elected" + next(iter(because.values()), "")
        for name, region in list(regions.items())[:CLAUSES_MAX]:
            text = describe_leader(region, self.now, because.get(name, ""))
            yield f"in {name}, {text}" if len(regions) > 1 else text

    def _clients(self) -> Iterator[str]:
        yield from describe_writes(self.result.write_outages)
        history = self.facts.history
        accesses = (*history.registers, *history.kept)
        counts = Counter(
            one.outcome for one in accesses if self.is_over or one.returned is not None
        )
        if counts:
            ok, failed, unknown = (counts[outcome] for outcome in AccessOutcome)
            yield f"client requests: {ok:,} ok, {failed:,} failed, {unknown:,} indeterminate"
        for check in self.result.checks:
            if check.name == "no-lost-writes":
                yield "no acknowledged write was lost" if check.passed else check.measured

    def _messages(self) -> Iterator[str]:
        """Yield clauses that describe the delivery of user events and queries."""
        facts = self.facts
        shown = {step.word for step in self._shown_steps()}
        asked = [(word, name, time) for (word, name), time in facts.asked.items() if word in shown]
        for word, name, time in asked[:CLAUSES_MAX]:
            arrivals = (facts.deliveries if word == "event" else facts.replies).get(name, {})
            missing = [node for node in facts.running if node not in arrivals]
            nodes = plural(len(arrivals), "node")
            nodes = f"{nodes} but not {some_names(missing)}" if missing else f"all {nodes}"
            if word == "query":
                yield f"query {name} got replies from {nodes}"
            else:
                last = max((its[-1] for its in arrivals.values()), default=time)
                within = "" if missing else f" within {show_seconds(last - time)}"
                yield f"event {name} reached {nodes}{within}"

    def _warnings(self) -> Iterator[str]:
        clauses = []
        for kind, count in (self.result.warnings or {}).items():
            if kind == "refutation":  # Flaps and close calls already say that.
                continue
            text = WARNING_TEXTS[kind]
            node = self.facts.warnings.common_node(kind)
            where = f" {text.preposition} {node}" if node else ""
            clauses.append(f"{plural(count, text.noun)}{where}{text.detail}")
        if clauses:
            logged = (
                "would have logged" if capabilities(self.result.backend).is_simulated else "logged"
            )
            yield f"agents {logged} warnings about {listed(clauses)}"

    def _checked(self, *words: str) -> Iterator[str]:
        """Yield the last result of each given check if it passed. No other clause covers these."""
        for word in words:
            checks = [check for check in self.result.checks if check.name == word]
            if checks and all(check.passed for check in checks):
                yield checks[-1].measured

    # --- recovery ---------------------------------------------------------------------------------

    def _convergence(self) -> str:
        since, facts = self.converged_since, self.facts
        if since is None:
            last = max((time for time, _ in self._changes() if time <= self.now), default=0.0)
            is_early = self.now - last < self.scenario.cluster.bound(self.result.nodes).detection
            text = "had not converged yet when the run ended" if is_early else "did not converge"
            text = text if self.is_over else "has not converged yet"
            views = wrong_views(facts.converged, facts)
            return f"membership {text}: {views}" if views else f"membership {text}"
        # A paused node has no correct status, so it does not count against convergence.
        if paused := [name for name, life in facts.lives.items() if life == "paused"]:
            return f"apart from {some_names(paused)} (still paused), membership is converged"
        if self._ends_too_soon(since):
            return "the run ended before the last fault could take effect; set a longer `duration`"
        changes = sorted(change for change in self._changes() if change[0] <= since + EPSILON)
        flaps = [flap for flap in self.result.flap_episodes if not flap.across_partition]
        has_flapped = any(flap.start_s <= since for flap in flaps)
        if not changes and not has_flapped:
            if self.steps:
                return "membership stayed converged throughout"
            return f"membership was converged from {show_seconds(since)} on"
        faults = [fault for fault in facts.faults.all if fault.start <= since < fault.end]
        is_faulty = any(fault.word not in (*ENDS_PROCESS, "disk") for fault in faults)
        if not changes or (is_faulty and has_flapped):
            return f"membership was converged for the last {show_seconds(self.now - since)}"
        time, change = changes[-1]
        if any(change == other and when < time for when, other in changes):
            change = change.replace("the ", "the last ", 1)
        if since - time < EPSILON:
            return f"membership stayed converged after {change}"
        return f"membership converged {show_seconds(since - time)} after {change}"

    def _changes(self) -> Iterator[tuple[float, str]]:
        """Yield the time and name of each event that may have changed membership."""
        for fault in self._member_faults():
            if (
                fault.word in ENDS_PROCESS
                and set(fault.nodes or ()) <= self.facts.successors.keys()
            ):
                yield fault.start, "the replacement"
            elif fault.word in ENDS_PROCESS:
                yield fault.start, "the crash" if fault.word == "kill" else "the leave"
                yield fault.end, "the restart"
            elif fault.start < fault.end and fault.word not in (NETWORK_LOSS, "disk"):
                yield fault.end, f"the {FAULT_NOUNS[fault.word].removeprefix('a ')} ended"
        for step in self.steps:
            if step.word in ("start", "join", "force-leave", "prune"):
                yield step.time, f"the {step.word}"

    def _ends_too_soon(self, since: float) -> bool:
        """Return whether an active fault is too recent for peers to have reacted to it."""
        detection = self.scenario.cluster.bound(self.result.nodes).detection
        return self.is_over and any(
            step.fault is not None
            and step.word not in ENDS_PROCESS
            and since <= step.time
            and self.now < min(step.fault.end, step.time + detection)
            for step in self.steps
        )

    def _failed_members(self) -> Iterator[str]:
        if count := self.result.failed_members:
            names = self.facts.failed_members()
            who = self._members(names) if names else plural(count, "member")
            if self.converged_since is None and not set(names).isdisjoint(self.facts.running):
                return  # `_convergence` has listed these views.
            if self.scenario.cluster.definition.serf:
                yield f"{who} {'is' if count == 1 else 'are'} still listed as failed"
            else:
                yield f"peers have removed {who} as dead"

    def _final_statuses(self) -> Iterator[str]:
        """Yield the final status of stopped nodes, unless all peers list them as failed."""
        facts = self.facts
        stopped = [name for name, life in facts.lives.items() if life in ("killed", "left")]
        if self.converged_since is None or len(stopped) > STOPPED_NODES_MAX:
            return
        has_pruned = any(step.word == "prune" for step in self.steps)
        by_status: dict[tuple[str, ...], list[str]] = {}
        for name in stopped:
            views = set(facts.peer_views(name))
            if not self.scenario.cluster.definition.serf and "failed" not in views:
                # Only Serf keeps members that have left.
                views = {"none" if view == "left" else view for view in views}
            if len(views) > 1 and not has_pruned:
                views.discard("none")  # A peer that has restarted since has never heard of it.
            statuses: tuple[str, ...] = tuple(sorted(views))
            if statuses not in ((), ("failed",)):
                by_status.setdefault(statuses, []).append(name)
        for statuses, names in by_status.items():
            if statuses == ("none",):
                yield f"all peers have removed {self._members(names)}"
            elif len(statuses) == 1:
                yield f"all peers list {self._members(names)} as {statuses[0]}"
            else:
                either = " or ".join(one.replace("none", "removed") for one in statuses)
                yield f"peers disagree on the status of {self._members(names)}: {either}"
        if len(pools := {facts.labels.get(name, "") for name in facts.running}) > 1:
            yield f"the {len(pools)} labelled clusters stayed separate"
        elif any(step.word == "join" for step in self.steps):
            yield f"the {plural(len(facts.running), 'running node')} form one cluster"
        for name in dict.fromkeys(one.nodes[0] for one in self.steps if one.word == "conflict"):
            yield f"all peers list the original {name}"
