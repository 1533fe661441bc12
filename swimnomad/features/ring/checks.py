"""Checks of the ring's entries and quorums."""

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar, Literal

from swimnomad.base.prose import listed, plural, some_names
from swimnomad.features.ring.facts import RING, Ring, RingSampling, UnhealthyEpisode
from swimnomad.features.ring.keys import has_ring
from swimnomad.features.ring.outages import Episode, Outages, QuorumLoss
from swimnomad.protocol.serf.bounds import ConvergenceBound
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.spec.units import show_fraction, show_seconds
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.check_context import (
    Judgement,
    Scene,
    TargetNodes,
    named,
    some,
    target_text,
)
from swimnomad.scenario.steps.base.survey import Survey
lazy from swimnomad.features.ring.settings import Request


class RingCheck(CheckKind):
    """Base class for the checks of dskit's ring, which cover all the time since their start."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = RingSampling
    KIND: ClassVar = "count"
    READS: ClassVar = (RING,)

    def problems(self, survey: Survey, key: str) -> Problems:
        has_real_ring = any(one.launcher and one.launcher.ring for one in survey.programs)
        if not (has_ring(survey.cluster) or has_real_ring) or survey.has_outside:
            yield Problem(key, "needs a ring: the product loki, mimir or tempo")
        elif capabilities(survey.on).is_attached:
            yield Problem(key, "not supported on an attached cluster, to which it would write")

    @property
    def _ring(self) -> Ring:
        return self.scene.facts.of(Ring)

    def reaction_time(self, cluster: ScenarioCluster, bound: ConvergenceBound) -> float:
        values = cluster.agent_values
        return float(values["heartbeat_timeout"] + values["heartbeat_period"] + 1)


class UnhealthyEntriesCheck(RingCheck, tag="unhealthy-entries"):
    """At most `max` times, the ring entry of a node in `of` (default: all) turns unhealthy.

    An entry is unhealthy on a peer whose last heartbeat from it is `heartbeat_timeout` old. While
    no node has a quorum, it is also unhealthy once its node has been down for that long.
    """

    SHORT: ClassVar[str] = "max"
    max: int = 0
    of: Targets = ("*",)

    def expected(self) -> str:
        whose = "" if self.of == ("*",) else f" of {named(self.of, self.scene.facts)}"
        if self.max:
            return f"ring entries{whose} turn unhealthy at most {plural(self.max, 'time')}"
        return f"no ring entry{whose} turns unhealthy"

    def _episodes(self) -> list[UnhealthyEpisode]:
        nodes = TargetNodes(self.of, self.scene.facts)
        later = (one for one in self._ring.unhealthy if one.start >= self.scene.start)
        return [one for one in later if one.node in nodes]

    def judge(self) -> Judgement:
        count, entries = len(self._episodes()), self._ring.entries
        return Judgement(count <= self.max, len(entries), count=count)

    def measured(self) -> str:
        episodes, now = self._episodes(), self.scene.backend.now
        texts = [f"{one.node} was unhealthy {extent_text(one, now)}" for one in episodes]
        return some(texts, "; ") or "no ring entry was unhealthy"


class RingQuorumCheck(RingCheck, tag="ring-quorum"):
    """The `requests` (`writes`, `reads` or `all`) have a quorum on every node, or on `seen-by`.

    Each node goes by its own copy of the ring. An entry does not count if it is unhealthy or not
    `ACTIVE`, or if its node is down, starting, paused or partitioned away. The check also fails
    while no node serves requests, as when all nodes are down. Real programs get real requests.
    """

    SHORT: ClassVar[str] = "requests"
    requests: Literal["all", "writes", "reads"] = "all"
    by: Targets = ("*",)

    @classmethod
    def guards_rollout(cls, cluster: ScenarioCluster) -> bool:
        return has_ring(cluster)

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._by = TargetNodes(self.by, scene.facts)
        self._outages = Outages(self._ring.states)

    def _losses(self) -> dict[Request, list[QuorumLoss]]:
        if self._by.follows_steps:  # A later step may select other nodes.
            self._outages = Outages(self._ring.states)
        nodes = self.scene.facts.nodes
        observers = nodes.numbering.everyone() if "*" in self.by else self._by.nodes()
        return {
            request: [one for one in losses if one.end is None or one.end > self.scene.start]
            for request, losses in self._outages.on(observers).items()
            if self.requests in ("all", request)
        }

    def expected(self) -> str:
        where = "" if self.by == ("*",) else f" on {listed(list(map(target_text, self.by)))}"
        return f"{listed(list(self._losses()))} keep their quorum in the ring{where}"

    def judge(self) -> Judgement:
        count, ring = sum(map(len, self._losses().values())), self._ring
        examined = count + len(ring.entries) * (ring.had_quorum and bool(self._by.nodes()))
        return Judgement(not count, examined, count=count)

    def without_data(self) -> str:
        if self._ring.had_quorum:
            return "`seen-by` selected no node"
        return "the ring never had a quorum; it needs more nodes, or a lower `replication_factor`"

    def measured(self) -> str:
        losses = self._losses()
        texts = list(loss_texts(losses, self.scene.facts, self.scene.backend.now))
        if not self._ring.had_quorum:
            texts.append(self.without_data())
        return "; ".join(texts) or f"{listed(list(losses))} always had a quorum"


def extent_text(episode: Episode, now: float, place: str = "") -> str:
    """Say on how many nodes something was wrong, and when: `on 9 nodes for 35 s from 70 s`."""
    nodes = f"on {plural(episode.peers, 'node')}{place} " if episode.peers else ""
    start = show_seconds(episode.start)
    if episode.end is None:
        return f"{nodes}from {start} to the end"
    return f"{nodes}for {show_seconds(episode.length(now))} from {start}"


def loss_texts(
    losses: Mapping[Request, Sequence[QuorumLoss]], facts: Facts, now: float
) -> Iterator[str]:
    """Describe the losses of each kind of request, or of both at once if they are the same."""
    requests: dict[tuple[object, ...], list[Request]] = {}
    for request, its in losses.items():
        if its:
            extents = tuple((one.start, one.end, one.peers, one.failing) for one in its)
            requests.setdefault(extents, []).append(request)
    for names in requests.values():
        yield _loss_text({name: losses[name] for name in names}, facts, now)


def _loss_text(losses: Mapping[Request, Sequence[QuorumLoss]], facts: Facts, now: float) -> str:
    """Describe the longest time in which some requests had no quorum, and count the others."""
    first, *_ = losses.values()
    longest = max(first, key=lambda one: one.length(now))
    others = f", and {plural(len(first) - 1, 'more time')}" if first[1:] else ""
    extent = extent_text(longest, now, _place_text(longest, facts))
    failing = list(longest.failing)
    cause = f"without {some_names(failing)}" if failing else "with too few entries"
    text = f"{cause}, {listed(list(losses))} had no quorum {extent}{others}"
    worst = {name: max(one.fraction or 0.0 for one in its) for name, its in losses.items()}
    amounts = [f"{show_fraction(fraction)} of the {name}" for name, fraction in worst.items()]
    return f"{text} (up to {listed(amounts)} failed)" if all(worst.values()) else text


def _place_text(loss: QuorumLoss, facts: Facts) -> str:
    """Name the zone or the node that alone has lost its quorum, as on one side of a partition."""
    if len(loss.observers) != loss.peers:
        return ""
    if loss.peers == 1:
        return f" ({loss.observers[0]})"
    places = facts.nodes.places
    zone, *others = {places[name] for name in loss.observers}
    return "" if others or set(places.values()) == {zone} else f" in {zone}"
