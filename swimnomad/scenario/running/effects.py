"""Decides whether the steps and faults of a run have had their effect.

A cluster has a final state that follows from what is still in force: each node lists exactly the
nodes that it can reach as alive, each side with a quorum has a leader, and so on. The effects are
over once the facts show that state, and the timers that were running have had the time to expire.
Each difference from that state has a limit, after which it counts as permanent.

Some faults, such as packet loss that never ends, leave the cluster without a final state. They are
observed for a fixed time instead.

The answer depends only on the facts and the time. It does not depend on the scenario's checks.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import IntEnum, auto
from functools import cached_property, partial
from typing import NamedTuple

from swimnomad.protocol.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.raft.config import timings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.scenario.expect.flap_text import FAULT_NOUNS
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import CRASH, LEAVE, NETWORK_LOSS, NETWORK_STALL, PAUSE, Fault
from swimnomad.scenario.facts.topic import Aspect
from swimnomad.scenario.results.executed import ExecutedStep
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.final_state import FinalState
from swimnomad.scenario.spec.bounds import ConvergenceBound, heartbeat_bounds, peers_bound
from swimnomad.scenario.spec.wiring import is_reliable
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind
from swimnomad.scenario.steps.loops import all_steps

REAP_TIME_MAX = 600.0
"""The longest `reconnect_timeout` or `tombstone_timeout` that a run waits for, in seconds."""
UNREST_BOUNDS = 3
"""The multiple of the convergence bound for which probes of reachable peers may keep failing.

The bound assumes a local health score of 0. After a partition, probes can take eight times as long.
"""


class Sign(IntEnum):
    """How much a pending effect says about the cluster, in ascending order."""

    TIMER = auto()
    """Nothing is seen to be wrong."""
    STATUS = auto()
    """A list of members or of Raft peers will still change."""
    UNREST = auto()
    """A live node is misjudged, or the servers have not settled on a leader."""


class Effect(NamedTuple):
    """Something that may still change what the checks see."""

    text: str
    """What the run waits for, as in `waiting for …`."""
    until: float
    """The time at which the run stops waiting for it."""
    is_pending: Callable[[], bool] = lambda: True
    sign: Sign = Sign.TIMER
    aspect: Aspect | None = None
    """What a check must read to depend on it; None if all checks do."""


class LastingFault(NamedTuple):
    """A fault that leaves the cluster without a final state."""

    noun: str
    start: float
    blocks_links: bool = False
    """Whether it blocks links, rather than affecting packets or timers at random."""


class Effects:
    """The effects of a run's steps, at the time `now`.

    Args:
        scenario: The run's scenario.
        facts: Its facts.
        steps: The steps that have been executed.
        unfinished: The steps that are still running in the background.
        calm_since: The time of the most recent step or fault change.
        now: The current time. Advance it only while no step runs and no fault starts or ends.
        has_raft: Whether the cluster has servers that run Raft on this backend.
    """

    def __init__(
        self,
        scenario: Scenario,
        facts: Facts,
        steps: Sequence[ExecutedStep],
        unfinished: Sequence[Action],
        calm_since: float,
        now: float,
        *,
        has_raft: bool,
    ) -> None:
        self.calm_since, self.now, self._has_raft = calm_since, now, has_raft
        self._scenario, self._cluster = scenario, scenario.cluster
        self._facts, self._steps, self._unfinished = facts, steps, unfinished
        self._pending: tuple[float, Effect | None] | None = None
        """The last effect on membership or Raft, with its time. Finding it can take long."""

    @cached_property
    def bound(self) -> ConvergenceBound:
        """The convergence bound of the cluster."""
        return self._cluster.bound(self._facts.nodes.count)

    @cached_property
    def config(self) -> SerfConfig:
        """The gossip settings of the cluster."""
        cluster = self._cluster
        swim = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
        return serf_settings(cluster.settings, SerfConfig(swim=swim))

    @property
    def last_change(self) -> str:
        """What happened at `calm_since`, as part of a sentence."""
        return "its last step or fault" if self._steps else "the cluster was started"

    @cached_property
    def _final(self) -> FinalState:
        return FinalState(self._facts, self._cluster)

    # --- what the run waits for -------------------------------------------------------------------

    def pending(self, check: CheckKind | None = None) -> Effect | None:
        """Return the effect with the strongest sign among those that are not over.

        With a check, the effects on an application's gossip count only if it reads them.
        """
        if self._pending is None or self._pending[0] != self.now:
            effects = (*self._timers(), *self._gossip(), *self._servers())
            self._pending = self.now, self._strongest(effects)
        others = (one for one in self._application() if check is None or one.aspect in check.READS)
        return self._pending[1] or self._strongest(others)

    def _strongest(self, effects: Iterable[Effect]) -> Effect | None:
        current = [effect for effect in effects if self.now < effect.until - EPSILON]
        current.sort(key=lambda effect: -effect.sign)
        return next((one for one in current if one.is_pending()), None)

    def _after(self, seconds: float) -> float:
        """Return the limit of an effect that may take this long after the last step."""
        if self.lasting_fault:  # It may undo each repair, so a longer wait would prove nothing.
            seconds = min(seconds, self.bound.total)
        return self.calm_since + seconds

    @property
    def _last_activity(self) -> float:
        return max(self.calm_since, self._facts.lists.changed_at)

    def _timers(self) -> Iterator[Effect]:
        """Yield the effects that cannot be observed, and so take a fixed time."""
        facts, bound, swim = self._facts, self.bound, self.config.swim
        if fault := self.lasting_fault:
            seconds = bound.detection + bound.push_pull_delay + bound.reconnect
            yield Effect(f"the effects of {fault.noun}", self._after(seconds))
        if self._cluster.runs_own_code or not facts.lists.has_membership:
            yield Effect("the application to react", self._after(bound.detection))
        if not facts.lists.show_suspicions:
            ends = (fault.end for fault in facts.faults.recent(self.now))
            last_end = max((end for end in ends if end <= self.calm_since), default=-math.inf)
            until = last_end + facts.faults.timing.grace
            yield Effect("suspicions that the nodes do not report", until)
        # Serf waits for this long before it erases a member that is leaving.
        delay = self.config.broadcast_timeout + self.config.leave_propagate_delay
        yield Effect("a prune to take effect", facts.nodes.pruned_at + bound.spread + delay)
        if self._has_raft:
            timeout = timings(self._cluster.agent_values["raft_multiplier"])["heartbeat_timeout"]
            yield Effect("Raft's timeouts", self._after(2 * timeout))
        # A probe takes longer on a node whose local health score is above 0.
        probe = (max(facts.lists.health.values(), default=0) + 1) * swim.probe_interval
        until = self._last_activity + probe + swim.probe_timeout + bound.spread
        yield Effect("the probes in progress to finish", min(until, self._after(bound.patience)))

    def _gossip(self) -> Iterator[Effect]:
        final, bound, config = self._final, self.bound, self.config
        if not self._facts.lists.has_membership:
            return
        # Only a member that is listed as failed can be reconnected, and only at random.
        slowest = bound.patience + (bound.address_change if self._facts.nodes.former_hosts else 0)
        usual, longest = self._after(bound.total), self._after(slowest)
        is_late = self.now >= usual - EPSILON
        until, text = longest if is_late else usual, "the member lists to settle"
        yield Effect(text, until, final.misjudges_live_nodes, Sign.UNREST)
        is_wrong = final.may_repair_lists if is_late else final.has_wrong_lists
        yield Effect(text, until, is_wrong, Sign.STATUS)
        unrest = self._after(UNREST_BOUNDS * bound.total)
        yield Effect("suspicions to end", unrest, final.has_suspicions, Sign.UNREST)
        yield Effect("leaves to reach all peers", usual, final.has_disputed_leaves, Sign.STATUS)
        timeouts = {"failed": config.reconnect_timeout, "left": config.tombstone_timeout}
        for status, timeout in timeouts.items():
            if timeout <= REAP_TIME_MAX:
                until = longest + timeout + config.reap_interval
                is_listed = partial(final.lists, status)
                yield Effect(f"{status} members to be reaped", until, is_listed, Sign.STATUS)
        # A new member of a large pool broadcasts the whole member list, which is no news.
        no_news = min(usual, self._last_activity + bound.detection)
        for queue in ("broadcasts", "intents", "events"):
            until = no_news if queue == "broadcasts" else usual
            yield Effect(f"the queued {queue} to be sent", until, partial(final.has_backlog, queue))
        yield Effect("local health scores to recover", unrest, final.has_unhealthy_nodes)
        yield Effect("user events and tags to spread", usual, final.lacks_deliveries)

    def _application(self) -> Iterator[Effect]:
        updates, ring, bound = self._facts.updates, self._facts.ring, self.bound
        if updates.streams:  # A backlog may take any time, as long as it makes progress.
            until = max(self.calm_since, updates.changed_at) + bound.total
            yield Effect("the updates to spread", until, updates.are_missing, aspect="updates")
        if ring.settings is not None and self._facts.faults.all:
            text, fresh_for = "the ring's heartbeats to arrive or time out", ring.settings.fresh_for
            timeout = self.calm_since + ring.settings.heartbeat_timeout + fresh_for
            # Under a lasting fault, heartbeats may stop at any time.
            soonest = timeout if self.lasting_fault else self.calm_since + fresh_for + 2
            yield Effect(text, min(soonest, timeout), aspect="ring")
            yield Effect(text, timeout, lambda: ring.is_ageing, aspect="ring")
            text, until = "ring entries to recover", max(timeout, self._after(bound.total))
            yield Effect(text, until, lambda: ring.may_recover, aspect="ring")

    def _servers(self) -> Iterator[Effect]:
        final, values, clients = self._final, self._cluster.agent_values, self._facts.clients
        if self._has_raft:
            until = self._after(peers_bound(self.bound, values["raft_multiplier"]))
            yield Effect("Raft to settle on a leader", until, final.has_wrong_leader, Sign.UNREST)
            yield Effect("Raft peers to be removed", until, final.has_obsolete_peers, Sign.STATUS)
        if clients.lives:
            usual, longest = heartbeat_bounds(values, len(clients.lives))
            yield Effect("missed heartbeats", self.calm_since + usual)
            text = "the statuses of the clients to settle"
            yield Effect(text, self.calm_since + longest, final.has_wrong_clients, Sign.UNREST)

    # --- faults without a final state -------------------------------------------------------------

    @cached_property
    def lasting_fault(self) -> LastingFault | None:
        """The most recent fault that never ends and has no final state, if there is one."""
        return max(self._lasting_faults(), key=lambda fault: fault.start, default=None)

    def _lasting_faults(self) -> Iterator[LastingFault]:
        for fault in self._facts.faults.since(self.now):
            if fault.end <= self.now or fault.kind in (CRASH, LEAVE, PAUSE):
                continue
            if fault.other_side is None:
                if fault.kind.word not in (NETWORK_LOSS.word, NETWORK_STALL.word):
                    yield LastingFault(_noun(fault), fault.start, fault.links is not None)
            elif self._final.sides is None:
                yield LastingFault("a partial partition", fault.start, blocks_links=True)
        for step in self._first_executions:
            if self._scenario.duration and step.args.recurs_until_the_end:
                yield LastingFault("recurring faults", step.time)
        for action in self._unfinished:
            if _disturbances(action):
                yield LastingFault("a background step that had not finished", action.at)
        if not is_reliable(self._scenario.network, self.config.swim.probe_timeout):
            yield LastingFault("an unreliable network", self._facts.faults.origin)

    # --- runs that end early ----------------------------------------------------------------------

    def cut_short(self, check: CheckKind) -> Effect | None:
        """Return an effect that could still fail a passing check, if the run ends now.

        Each fault must once have had the time to fail it. After that, only a state that is seen to
        be changing counts, and not even that while a lasting fault keeps changing it.
        """
        executed = {id(step.args) for step in self._first_executions}
        if any(id(args) not in executed for one in self._unfinished for args in _disturbances(one)):
            return Effect("a background step to finish", math.inf)
        effect = self.pending(check)
        reaction_time = check.reaction_time(self._cluster, self._facts.nodes.count)
        if effect is None or self.now < self._last_new_change() + reaction_time - EPSILON:
            return effect
        reads_statuses = check.KIND in ("state", "story") and check.READS != ("raft",)
        least = Sign.STATUS if reads_statuses else Sign.UNREST
        return effect if effect.sign >= least and not self.lasting_fault else None

    def _last_new_change(self) -> float:
        """Return when a step last acted for the first time, or its nodes could be heard again."""
        times = [self.lasting_fault.start if self.lasting_fault else -math.inf]
        for step in self._first_executions:
            fault = step.fault
            has_returned = fault and fault.end <= self.now and (fault.links or fault.kind.silences)
            times.append(fault.end if fault and has_returned else step.time)
        return max(times)

    @cached_property
    def _first_executions(self) -> list[ExecutedStep]:
        """The first execution of each step that can disturb the cluster."""
        firsts = {id(step.args): step for step in reversed(self._steps) if step.args.DISTURBS}
        return list(firsts.values())


def _disturbances(action: Action) -> list[StepKind]:
    """Return the steps of an action, or of its loop, that can disturb the cluster."""
    return [step.args for step in all_steps((action.step,)) if step.args.DISTURBS]


def _noun(fault: Fault) -> str:
    return fault.kind.noun or FAULT_NOUNS.get(fault.kind.word, "a fault")
