"""Builds the trials that evaluate one set of timings. Each starts from a converged cluster.

A disturbance of the whole network makes all members suspect each other, which costs time in the
square of the cluster size. Above `STORM_MEMBERS_MAX`, such trials use a smaller cluster with the
timeouts of the full one, unless the user asks for `sim`.
"""

import math
import random
from collections.abc import Sequence
from typing import Literal

import msgspec

from swimnomad.errors import UsageError
from swimnomad.features.servers.checks import LeaderCheck
from swimnomad.products.agent_settings import RAFT_TYPES
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.scenario.backends.model.limits import model_network_problems
from swimnomad.scenario.expect.failures import DetectedCheck
from swimnomad.scenario.expect.load import LoadCheck
from swimnomad.scenario.files.loader import check_scenario
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec, StallSpec
from swimnomad.scenario.spec.quantities import LARGE
from swimnomad.scenario.spec.wiring import nodes_at, places_of
from swimnomad.scenario.steps.base.check import Condition, Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep, all_steps
from swimnomad.scenario.steps.links import CorruptStep, HealStep, StallStep
from swimnomad.scenario.steps.nodes import KillStep, PauseStep
from swimnomad.sim.tcp_packets import tcp_settings
from swimnomad.tools.tune.causes import FalsePositiveCause
from swimnomad.tools.tune.simulation import Trial
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings
lazy from swimnomad.features.ring.keys import RingKeys

OutageKind = Literal["pause", "stall"]
"""A pause of one member's process, or a stall of the network."""

STORM_MEMBERS_MAX = 200
QUIET_MEMBER_SECONDS = 1500.0
"""Members times seconds in a quiet run. Push/pulls are staggered, so members replace time."""
QUIET_SECONDS_MIN = 30.0
CRASHES_MAX = 25
MEMBERS_PER_CRASH = 10
"""Members per crash in one run. Killing a larger fraction would slow down detection."""
WARM_UP_ROUNDS = 12
"""Maximum probe intervals before a crash or burst, which thus starts anywhere in a short pass."""
FIRST_ELECTION = 6.0
"""Seconds for three election rounds at a `raft_multiplier` of 1."""
FAILOVER_LIMIT = 300.0
"""Seconds after which a failover has timed out; an election round takes 20 s at most."""
BUSY_HEARTBEATS = 3.0
"""The heartbeats per second in a ring from which its members gossip in nearly every tick."""
_WAIT_FOR_LEADER = TimedStep(HealStep(), after=Condition(LeaderCheck()))
"""A step that only waits, so that the next can start at a random time after the election."""


def choose_simulator(targets: Targets, on: str) -> str:
    """Resolve `on` to `sim` or `model`; `auto` selects the model for large clusters.

    Raises:
        UsageError: If the selected simulator does not support the cluster or its network.
    """
    if capabilities(on).is_exact_simulator and targets.members > LARGE:
        raise UsageError(f"--on sim: expected at most {LARGE} members, got {targets.members}")
    if not capabilities(on).is_approximate and targets.members <= LARGE:
        return "sim"
    if targets.scenario is not None:  # This covers its network, whose links may name its zones.
        check_scenario(targets.scenario, "model")
        return "model"
    for problem in model_network_problems(_for_model(targets.network), ("global",)):
        raise UsageError(f"{problem.key}: {problem.text}; sim supports up to {LARGE} members")
    return "model"


def longest_outage(targets: Targets, kind: OutageKind) -> PauseStep | StallStep | None:
    """Return the user's longest timed pause or stall; for a distribution, its 99th percentile."""
    steps = [one.args for one in all_steps(targets.scenario.steps)] if targets.scenario else []
    for spec in targets.network.stalls:
        target = ("*" if spec.of == "all" else "random",)
        length = round(spec.lasting.quantile(0.99), 1)
        steps.append(StallStep(lasting=length, target=target, packets=spec.packets))
    step_type = PauseStep if kind == "pause" else StallStep
    wanted = (one for one in steps if isinstance(one, step_type) and one.length)
    return max(wanted, key=lambda one: one.length, default=None)


def _for_model(network: NetworkSpec) -> NetworkSpec:
    """Return the network without bursts and stalls, which have their own trials."""
    links = tuple(msgspec.structs.replace(link, burst=0.0) for link in network.links)
    return msgspec.structs.replace(network, burst=0.0, links=links, stalls=())


class Trials:
    """A factory for the trials of one set of timings.

    Args:
        targets: The product and its network.
        timings: The settings to evaluate.
        on: `sim`, `model` or `auto`.
    """

    def __init__(self, targets: Targets, timings: Timings, on: str = "auto") -> None:
        self._targets = targets
        self._timings = timings
        self._on = choose_simulator(targets, on)
        self.storm_members = min(
            targets.members, LARGE if capabilities(on).is_exact_simulator else STORM_MEMBERS_MAX
        )
        """Cluster size in trials that disturb the whole network."""
        self.crashes_per_run = min(max(targets.members // MEMBERS_PER_CRASH, 1), CRASHES_MAX)
        self._bound = targets.cluster(timings, targets.members).bound(targets.members)

    def crashes(self, seed: int) -> Trial:
        """Return a run that kills members in quick succession and measures their detection."""
        names = [f"crash-{number}" for number in range(1, self.crashes_per_run + 1)]
        first, gap = self._warm_up(seed, WARM_UP_ROUNDS), self._timings.probe_interval / 2
        steps = tuple(
            TimedStep(KillStep(("random",)), after=gap if number else first, id=name)
            for number, name in enumerate(names)
        )
        # A member that a stall keeps from the news learns of it only from a push/pull.
        limit = self._bound.total + 2 * (self._targets.detect_within or 0.0)
        expect = tuple(Expectation(DetectedCheck(), within=limit, of=name) for name in names)
        scenario = self._scenario(self._targets.members, self._on)
        scenario = _with_least_ring(scenario, ())
        scenario = msgspec.structs.replace(scenario, steps=steps, expect=expect)
        return Trial("crashes", scenario, seed, self._on)

    def failover(self, seed: int) -> Trial:
        """Return a run that kills the leader and measures the time until there is another."""
        scenario = self._scenario(self._targets.members, "sim", has_raft=True)
        steps = (_WAIT_FOR_LEADER, TimedStep(KillStep(("leader",)), after=self._warm_up(seed, 1)))
        expect = (Expectation(LeaderCheck(), within=FAILOVER_LIMIT),)
        return Trial("crashes", msgspec.structs.replace(scenario, steps=steps, expect=expect), seed)

    def scenario(self, seed: int) -> Trial:
        """Return a run of the user's scenario."""
        return Trial("scenario", _uncompressed(self.given()), seed, self._on)

    def given(self) -> Scenario:
        """Return the user's scenario with these timings."""
        targets, given = self._targets, self._targets.scenario
        assert given is not None
        scenario = msgspec.structs.replace(
            given,
            cluster=targets.cluster(self._timings, targets.members),
            skip_idle=capabilities(self._on).skips_idle and not given.network.highest_loss,
        )
        if targets.has_servers:
            # A higher multiplier delays the first election, which must not hide the faults.
            settle = max(given.settle, FIRST_ELECTION * self._timings.raft_multiplier)
            scenario = msgspec.structs.replace(scenario, settle=settle)
        if capabilities(
            self._on
        ).is_approximate:  # It cannot continue a run until the suspicions have ended.
            duration = given.duration and given.duration + self._bound.detection
            scenario = msgspec.structs.replace(scenario, duration=duration)
        return scenario

    def quiet(self, seed: int, *, is_for_bursts: bool = False) -> Trial:
        """Return a run without disturbances. The model cannot measure the rate of bursts."""
        members, on = self._size(is_storm=is_for_bursts)
        seconds = max(QUIET_MEMBER_SECONDS / members, QUIET_SECONDS_MIN)
        scenario = self._scenario(members, on, has_stalls=False, counts_bytes=True)
        return Trial(
            "quiet", msgspec.structs.replace(scenario, duration=seconds, settle=1.0), seed, on
        )

    def _needs_sim(self, cause: FalsePositiveCause) -> bool:
        return cause.is_of_all or (
            cause.kind == "suspicion" and capabilities(self._on).is_approximate
        )

    def disturbance(self, cause: FalsePositiveCause, seed: int) -> Trial:
        """Return a run with one disturbance; the network's random stalls may overlap it."""
        members, on = self._size(is_storm=self._needs_sim(cause))
        scenario = self._scenario(members, on)
        if cause.stall is not None:
            length = cause.stall.lasting.quantile(cause.sample(seed))
            steps = [TimedStep(_stall(cause.stall, length, scenario))]
            if cause.kind == "double stall":
                steps.append(_second_stall(cause.gap_max, scenario, seed))
            return self._outage(scenario, steps, seed, on)
        kind: Literal["burst", "suspicion"] = "burst" if cause.kind == "burst" else "suspicion"
        settle = self._warm_up(seed, WARM_UP_ROUNDS if kind == "burst" else 1)
        scenario = msgspec.structs.replace(_with_least_ring(scenario, ()), settle=settle)
        return Trial(kind, scenario, seed, burst_quantile=cause.sample(seed))

    def survival(self, kind: OutageKind, seconds: float, seed: int) -> Trial:
        """Return a run with one outage of this length, which ends at the first failure event."""
        yours = longest_outage(self._targets, kind)
        step: StepKind = PauseStep(("random",), lasting=seconds)
        if kind == "stall":
            is_of_one = yours is not None and yours.target != ("*",)
            step = StallStep(lasting=seconds, target=("random" if is_of_one else "*",))
        if self._targets.scenario is not None and capabilities(self._on).is_exact_simulator:
            if yours is not None:
                own = msgspec.structs.replace(yours, lasting=seconds, every=None, times=None)
                # It may refer to another step, or to a node that one starts.
                step = step if any(problems(self._alone(own, seed), "sim")) else own
            return Trial("scenario", self._alone(step, seed), seed)
        members, on = self._size(is_storm=isinstance(step, StallStep) and step.target == ("*",))
        trial = self._outage(
            self._scenario(members, on, has_stalls=False), [TimedStep(step)], seed, on
        )
        return msgspec.structs.replace(trial, stops_at_flap=True)

    def _alone(self, step: StepKind, seed: int) -> Scenario:
        """Return the user's cluster with only this fault."""
        has_raft = self._targets.has_servers
        scenario = self._scenario(self._targets.members, "sim", has_stalls=False, has_raft=has_raft)
        steps = (
            *([_WAIT_FOR_LEADER] if has_raft else []),
            TimedStep(step, after=self._warm_up(seed, 1)),
        )
        return msgspec.structs.replace(scenario, steps=steps, duration=step.length)

    def _outage(self, scenario: Scenario, steps: list[TimedStep], seed: int, on: str) -> Trial:
        # The start of the first pass is the worst time for an outage: the members that are
        # suspected during it will not be probed again before the next pass.
        scenario = msgspec.structs.replace(
            _with_least_ring(scenario, steps),
            steps=tuple(steps),
            settle=self._warm_up(seed, 1),
            duration=sum(step.args.length for step in steps) + self._bound.detection,
        )
        return Trial("outage", scenario, seed, on)

    def _warm_up(self, seed: int, rounds: int) -> float:
        """Return a random delay, in which every member starts probing."""
        fraction = random.Random(f"{seed}/begin").random()
        return (1 + fraction * min(rounds, self._targets.members)) * self._timings.probe_interval

    def _size(self, *, is_storm: bool) -> tuple[int, str]:
        return (self.storm_members, "sim") if is_storm else (self._targets.members, self._on)

    def _scenario(
        self,
        members: int,
        on: str,
        *,
        has_stalls: bool = True,
        has_raft: bool = False,
        counts_bytes: bool = False,
    ) -> Scenario:
        network = self._targets.network
        if capabilities(on).is_approximate:
            network = _for_model(network)
        elif not has_stalls:
            network = msgspec.structs.replace(network, stalls=())
        cluster = self._targets.cluster(self._timings, members)
        cluster = msgspec.structs.replace(cluster, start="converged", labels={}, clients=0)
        if not has_raft:
            cluster = _without_raft(cluster)
        if members < self._targets.members:
            cluster = self._with_full_size_timeouts(cluster, members)
        scenario = Scenario(
            name="tune",
            description="",
            cluster=cluster,
            network=network,
            steps=(),
            expect=(),
            # The rare effects of loss, which skipping omits, are what trials measure.
            skip_idle=capabilities(on).skips_idle and not network.highest_loss,
        )
        return scenario if counts_bytes else _uncompressed(scenario)

    def _with_full_size_timeouts(self, cluster: ScenarioCluster, members: int) -> ScenarioCluster:
        full, timings = self._targets.members, self._timings
        period = push_pull_interval(timings.push_pull_interval, full)
        overrides = {
            **cluster.overrides,
            "suspicion_min_fixed": timings.suspicion_least(full),
            "push_pull_interval": period / push_pull_interval(1.0, members),
        }
        return msgspec.structs.replace(cluster, overrides=overrides)


def _uncompressed(scenario: Scenario) -> Scenario:
    """Turn compression off to save time, unless the size or content of packets has an effect."""
    cluster, links = scenario.cluster, (scenario.network, *scenario.network.links)
    entries: tuple[TimedStep | Expectation, ...] = (*all_steps(scenario.steps), *scenario.expect)
    needs_real_packets = any(isinstance(entry.args, CorruptStep | LoadCheck) for entry in entries)
    if needs_real_packets or any(link.bandwidth or link.mtu or link.corrupt for link in links):
        return scenario
    overrides = {**cluster.overrides, "compression": False}  # Packets are filled before that.
    return msgspec.structs.replace(
        scenario, cluster=msgspec.structs.replace(cluster, overrides=overrides)
    )


def _with_least_ring(scenario: Scenario, steps: Sequence[TimedStep]) -> Scenario:
    """Return a trial of failure detection with only as much of its ring as can affect that.

    Heartbeats delay probes only while they occupy the writers, which takes slow dials. A small ring
    already sends packets in every gossip tick, and a larger one only makes them longer.
    """
    cluster, network = scenario.cluster, scenario.network
    if not cluster.background_rate or cluster.of(RingKeys).ring != ():
        return scenario
    delay = max(one.latency.longest if one.latency else 0.0 for one in (network, *network.links))
    is_calm = not (network.highest_loss or network.stalls) and all(
        isinstance(step.args, PauseStep) for step in steps
    )
    size = 0
    if not (is_calm and tcp_settings(cluster.settings).is_reliable(delay)):
        busy = math.ceil(BUSY_HEARTBEATS * cluster.agent_values["heartbeat_period"])
        size = min(busy, cluster.size)
    return msgspec.structs.replace(scenario, cluster=cluster.with_keys(RingKeys(size)))


def _without_raft(cluster: ScenarioCluster) -> ScenarioCluster:
    """Return the cluster without servers, whose traffic and cleanup would distort the figures."""
    overrides = {name: one for name, one in cluster.overrides.items() if name not in RAFT_TYPES}
    return msgspec.structs.replace(cluster, raft=False, servers=(), overrides=overrides)


def _second_stall(gap_max: float, scenario: Scenario, seed: int) -> TimedStep:
    """Return a random stall of the whole network, which starts soon after the previous one."""
    rng = random.Random(f"{seed}/second")
    specs = [spec for spec in scenario.network.stalls if spec.of == "all"]
    (spec,) = rng.choices(specs, [1 / spec.every for spec in specs])
    step = _stall(spec, spec.lasting.quantile(rng.random()), scenario)
    return TimedStep(step, after=rng.uniform(0.0, gap_max))


def _stall(spec: StallSpec, seconds: float, scenario: Scenario) -> StallStep:
    """Return the step for one stall of this description."""
    step = StallStep(lasting=seconds, packets=spec.packets)
    if spec.between:
        places = places_of(scenario.network, scenario.cluster.node_places)
        first, second = (nodes_at((end,), places) for end in spec.between)
        return msgspec.structs.replace(step, target=first, peers=second)
    return step if spec.of == "all" else msgspec.structs.replace(step, target=("random",))
