"""Runs one trial in a worker, and stops it as soon as its outcome is known."""

import hashlib
import math
import random
from collections.abc import Callable, Iterable
from functools import cache
from pathlib import Path
from typing import Literal

import msgspec

from swimnomad.base.fault_table import Line
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.features.servers.leadership import Leadership, LeadershipClaimed
from swimnomad.protocol.cluster_events import SuspicionResolved
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import NodeSuspected
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.protocol.swim.suspicion import Suspicion
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Suspect
from swimnomad.scenario.expect.flap_text import fault_noun
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.collector import collected_rarely
from swimnomad.sim.cores import gossip_node
from swimnomad.tools.batch.sample import failed_checks
from swimnomad.tools.sweep.store import run_digest
from swimnomad.tools.tune.estimates import no_push_pull


class Trial(Value, frozen=True):
    """One run.

    Attributes:
        kind: `crashes` and `quiet` run the scenario to its end. The others start a disturbance
            after `scenario.settle` seconds: an `outage` is the scenario's steps, a `burst` is
            a run of lost packets, and a `suspicion` is a single failed probe. A `scenario` runs to
            its end, and then until its suspicions and elections are decided.
        on: `sim` or `model`.
        burst_quantile: The quantile of a burst's length.
        stops_at_flap: Whether to stop at the first failure event, instead of counting them all.
    """

    kind: Literal["crashes", "quiet", "outage", "burst", "suspicion", "scenario"]
    scenario: Scenario
    seed: int
    on: str = "sim"
    burst_quantile: float = 0.0
    stops_at_flap: bool = False

    @property
    def key(self) -> bytes:
        """The trial's key in the cache."""
        rest = msgspec.json.encode((self.kind, self.burst_quantile, self.stops_at_flap))
        whole = run_digest(self.scenario, self.seed, self.on) + _source_digest() + rest
        return hashlib.sha256(whole).digest()


@cache
def _source_digest() -> bytes:
    files = (Path(__file__), Path(__file__).with_name("estimates.py"))
    return hashlib.sha256(b"".join(file.read_bytes() for file in files)).digest()


class TrialResult(Value, frozen=True):
    """The measurements of one trial.

    Attributes:
        detections: Seconds until all members had detected each crash; None on timeout.
        bandwidth: Traffic per member in a quiet run, in bytes per second.
        burst_rate: Expected number of loss bursts per second in a quiet run.
        suspicion_rate: Number of members that became suspect per second in a quiet run.
        failure_events: Number of times that a member marked a live member failed.
        is_suspected: Whether the disturbance itself caused a suspicion.
        reserve: The least time in seconds that a refuted suspicion would have had left with one
            more confirmation.
        exposure: Sum over the refuted suspicions of the probability that no push/pull would have
            ended the suspicion in time, had gossip failed to deliver the refutation.
        flaps: The fault behind each flap in a scenario, such as `the pause on n4`.
        elections: The fault behind each election that a longer timeout might have prevented.
        clients_down: The number of Nomad clients that were marked down while they were running.
        failed_checks: The names of the scenario's failed steps and checks.
        unknown_checks: What would decide each of its unknown checks, by name.
        is_unstable: Whether `run` shows a flap, an election or a client down. It may end too early.
    """

    detections: tuple[float | None, ...] = ()
    bandwidth: float = 0.0
    burst_rate: float = 0.0
    suspicion_rate: float = 0.0
    failure_events: int = 0
    is_suspected: bool = True
    reserve: float | None = None
    exposure: float = 0.0
    flaps: tuple[str, ...] = ()
    elections: tuple[str, ...] = ()
    failed_checks: tuple[str, ...] = ()
    clients_down: int = 0
    is_unstable: bool = False
    unknown_checks: dict[str, str] = msgspec.field(default_factory=dict)

    @property
    def has_failed_step(self) -> bool:
        """Whether the scenario ended before all its faults were injected."""
        return any(name.startswith("step ") for name in self.failed_checks)


def run_trial(trial: Trial) -> TrialResult:
    """Run a trial in this process."""
    if capabilities(trial.on).is_approximate or trial.kind == "crashes":
        result = run_scenario(
            trial.scenario, trial.seed, RunOptions(on=trial.on, has_journal=False)
        )
        if trial.kind == "scenario":
            return _scenario_result(result, result.flap_episodes, ())
        return TrialResult(
            detections=tuple(check.after_s for check in result.checks),
            bandwidth=result.load.bytes if result.load else 0.0,
            failure_events=result.false_positives + result.excused_reports,
            reserve=result.reserve_s,
        )
    with collected_rarely():
        cluster = _WatchedCluster(trial)
        if trial.kind == "scenario":
            return cluster.play()
        cluster.open()
        return cluster.idle() if trial.kind == "quiet" else cluster.disturb()


def _scenario_result(
    result: Result, flaps: Iterable[Flap], elections: Iterable[str]
) -> TrialResult:
    return TrialResult(
        flaps=tuple(
            _fault_text(one.fault, one.fault_node) for one in flaps if not one.across_partition
        ),
        elections=tuple(elections),
        clients_down=result.running_clients_down or 0,
        is_unstable=bool(result.flaps or result.leader_changes or result.running_clients_down),
        failed_checks=tuple(failed_checks(result)),
        unknown_checks={check.name: check.measured for check in result.checks if check.unknown},
    )


def _fault_text(word: str | None, node: str | None) -> str:
    """Describe a fault, such as `the pause on n4`; return an empty string for none."""
    if word is None:
        return ""
    noun = fault_noun(word, f"{word} fault").removeprefix("a ")
    return f"the {noun}" + (f" on {node}" if node else "")


class _Elections:
    """Lists the faults behind the elections that were not necessary."""

    def __init__(self, facts: Facts) -> None:
        self.faults: list[str] = []
        self._facts = facts
        self._terms: dict[str, tuple[str, float]] = {}
        """The latest leader of each region, and when it was elected."""

    def on_claim(self, claim: LeadershipClaimed) -> None:
        if not claim.is_leader:
            return
        now, node, region = claim.time, claim.server, self._facts.nodes.pool_of(claim.server)
        previous, since = self._terms.get(region, (None, now))
        self._terms[region] = node, now
        faults = [fault for fault in self._facts.faults.all if fault.end >= since]
        # A leader that is elected again after other servers stopped had lost its quorum.
        stops = [one for one in faults if one.kind.ends_process]
        if (
            previous is None
            or any(one.other_side is not None for one in faults)
            or any(one.is_on(previous) or node == previous for one in stops)
        ):
            return
        others = [one for one in faults if one not in stops]
        fault = max(others, key=lambda one: (one.is_on(previous), one.start), default=None)
        where = "the leader" if fault and fault.is_on(previous) else None
        self.faults.append(_fault_text(fault.kind.word if fault else None, where))


class _WatchedCluster:
    """A simulated cluster whose open suspicions are counted."""

    def __init__(self, trial: Trial) -> None:
        self._trial = trial
        self._rng = random.Random(f"{trial.seed}/trial")
        self._run = run = simulated_run(trial.scenario, trial.seed, NO_JOURNAL)
        self._facts, self._backend, self._world = run.facts, run.backend, run.backend.world
        self._grace = run.facts.faults.timing.grace
        self._elections = _Elections(self._facts)
        run.stream.listen(SuspicionResolved, self._on_resolved)
        run.stream.listen(LeadershipClaimed, self._elections.on_claim)
        self._open = 0
        self._suspected: set[tuple[str, int]] = set()
        self._least_left: dict[int, float] = {}
        """The least time left at a refutation, by number of confirmations."""
        self._exposure = 0.0
        self._period = math.inf
        self._world.observers.append(self._on_event)

    def play(self) -> TrialResult:
        """Run the whole scenario, and continue until its outcome is certain.

        Otherwise, any fault could be hidden by a suspicion timeout that outlasts the run.
        """
        world, cluster = self._world, self._trial.scenario.cluster
        result = self._backend.complete(Player(self._run).play())
        probing, end = cluster.bound(result.nodes).probing, world.now + self._grace
        # Probes that started during the last fault can still fail.
        world.run_for(probing / 2)
        regions = self._facts.of(Leadership).regions.values()
        while world.now < end and not self._facts.flaps.count:
            if self._open <= 0 and all(one.leaderless_since is None for one in regions):
                break
            world.run_for(probing / 4)
        return _scenario_result(result, self._facts.flaps.episodes, self._elections.faults)

    def open(self) -> None:
        """Start the cluster, for `idle` or `disturb`."""
        self._backend.complete(self._run.open())
        self._nodes = [gossip_node(host.core) for host in self._world.hosts.values()]
        self._config = self._nodes[0].config
        period = push_pull_interval(self._config.push_pull_interval, len(self._nodes))
        self._period = period or math.inf

    def _on_event(self, _now: float, _node: str, event: Event) -> None:
        if type(event) is NodeSuspected:
            self._open += 1
            self._suspected.add((event.name, event.incarnation))

    def _on_resolved(self, event: SuspicionResolved) -> None:
        ended = event.ended
        self._open -= 1
        if ended.outcome == "refuted":
            count = ended.confirmations
            self._least_left[count] = min(ended.left, self._least_left.get(count, math.inf))
            self._exposure += no_push_pull(ended.left, self._period)

    @property
    def _failure_events(self) -> int:
        return self._facts.failures.false_positives + self._facts.failures.during_faults

    def idle(self) -> TrialResult:
        """Measure the traffic of the undisturbed cluster."""
        world = self._world
        world.run_for(self._trial.scenario.duration)
        usage = self._backend.complete(self._backend.total_usage())
        assert usage is not None
        bursts = sum(line.packets * burst.enter for line, burst in world.network.bursty_lines())
        return TrialResult(
            bandwidth=usage.bytes / len(self._nodes) / world.now,
            burst_rate=bursts / world.now,
            suspicion_rate=len(self._suspected) / world.now,
        )

    def disturb(self) -> TrialResult:
        """Start the disturbance, and run until no suspicion is open."""
        trial, world = self._trial, self._world
        if trial.kind == "outage":
            for number, step in enumerate(trial.scenario.steps, 1):
                if isinstance(step.after, float):
                    self._run_while(lambda: True, step.after)
                action = Action(world.now, step, str(number))
                self._backend.complete(self._run.submit(action))
                if action.problem:
                    raise UsageError(action.problem)
                self._run_while(lambda: True, step.args.length)
        elif trial.kind == "burst":
            line = self._start_burst()
            self._run_while(lambda: line.forced_losses > 0, 2 * self._grace)
            line.forced_losses = 0
        if trial.kind != "suspicion":
            # Probes that started during the disturbance can still fail.
            rounds = 1 + max(node.health_score for node in self._nodes)
            self._run_while(lambda: True, rounds * self._config.probe_interval)
        is_suspected = bool(self._suspected) or trial.kind == "suspicion"
        if not self._suspected or trial.kind == "suspicion":
            self._fail_one_probe()  # Without a suspicion there would be no margin to measure.
            world.run_for(self._config.probe_timeout)
        self._run_while(lambda: self._open > 0, self._grace)
        timeout = Suspicion(self._config, len(self._nodes), None, 0.0).deadline_with
        reserves = (left - timeout(c) + timeout(c + 1) for c, left in self._least_left.items())
        return TrialResult(
            failure_events=self._failure_events,
            is_suspected=is_suspected,
            reserve=min(reserves, default=None),
            exposure=self._exposure,
        )

    def _run_while(self, condition: Callable[[], bool], seconds: float) -> None:
        end = self._world.now + seconds
        is_last = False
        while not is_last and condition():
            if self._trial.stops_at_flap and self._failure_events:
                return
            time = self._world.now + self._config.probe_interval
            is_last = time >= end
            self._backend.complete(self._run.wait_until(min(time, end)))

    def _start_burst(self) -> Line:
        """Start a burst on a link that is picked in proportion to its rate of bursts."""
        lines = self._world.network.bursty_lines()
        weights = [(line.packets + 0.01) * burst.enter for line, burst in lines]
        ((line, burst),) = self._rng.choices(lines, weights)
        # The length of a burst has a geometric distribution.
        length = 1.0
        if burst.leave < 1:
            length = math.log1p(-self._trial.burst_quantile) / math.log1p(-burst.leave)
        line.forced_losses = max(math.ceil(length), 1)
        return line

    def _fail_one_probe(self) -> None:
        """Make one member suspect another, as it would after a failed probe."""
        host, other = self._rng.sample(list(self._world.hosts.values()), 2)
        accuser, suspect = gossip_node(host.core).own, gossip_node(other.core).own
        claim = Suspect(suspect.name, suspect.incarnation, accuser.name)
        self._world.wake()
        host.receive_datagram(encode(claim), host.address)
