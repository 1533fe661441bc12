"""Checks of the ring's entries and quorums."""

from collections.abc import Iterator, Mapping
from dataclasses import astuple
from typing import ClassVar, Literal

from swimnomad.base.prose import listed, plural
from swimnomad.features.ring.facts import RING, QuorumLoss, Ring, RingSampling, UnhealthyEpisode
from swimnomad.features.ring.keys import has_ring
from swimnomad.protocol.serf.bounds import ConvergenceBound
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.check_context import Judgement, TargetNodes, named, some
from swimnomad.scenario.steps.base.survey import Survey
lazy from swimnomad.features.ring.settings import Request


class RingCheck(CheckKind):
    """Base class for the checks of dskit's ring, which cover all the time since their start."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = RingSampling
    KIND: ClassVar = "count"
    READS: ClassVar = (RING,)

    def problems(self, survey: Survey, key: str) -> Problems:
        if not has_ring(survey.cluster) or survey.has_outside:
            yield Problem(key, "needs a simulated ring: the product loki, mimir or tempo")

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
    """By every node's copy of the ring, the `requests` (`writes`, `reads` or `all`) have a quorum.

    An entry does not count if it is unhealthy, or if its node is down, paused or partitioned away.
    The check also fails while no node serves requests, as when all nodes are down.
    """

    SHORT: ClassVar[str] = "requests"
    requests: Literal["all", "writes", "reads"] = "all"

    def _losses(self) -> dict[Request, list[QuorumLoss]]:
        start = self.scene.start
        return {
            request: [one for one in losses if one.end is None or one.end > start]
            for request, losses in self._ring.losses.items()
            if self.requests in ("all", request)
        }

    def expected(self) -> str:
        return f"{listed(list(self._losses()))} keep their quorum in the ring"

    def judge(self) -> Judgement:
        count = sum(map(len, self._losses().values()))
        examined = count + len(self._ring.entries) * self._ring.had_quorum
        return Judgement(not count, examined, count=count)

    def without_data(self) -> str:
        return "the ring never had a quorum; it needs more nodes, or a lower `replication_factor`"

    def measured(self) -> str:
        losses, now = self._losses(), self.scene.backend.now
        texts = list(loss_texts(losses, now))
        if not self._ring.had_quorum:
            texts.append(self.without_data())
        return "; ".join(texts) or f"{listed(list(losses))} always had a quorum"


def extent_text(episode: UnhealthyEpisode | QuorumLoss, now: float) -> str:
    """Say on how many nodes something was wrong, and when: `on 9 nodes for 35 s from 70 s`."""
    nodes = f"on {plural(episode.peers, 'node')} " if episode.peers else ""
    start = show_seconds(episode.start)
    if episode.end is None:
        return f"{nodes}from {start} to the end"
    return f"{nodes}for {show_seconds(episode.length(now))} from {start}"


def loss_texts(losses: Mapping[Request, list[QuorumLoss]], now: float) -> Iterator[str]:
    """Describe the losses of each kind of request, or of both at once if they are the same."""
    requests: dict[tuple[object, ...], list[Request]] = {}
    for request, its in losses.items():
        if its:
            requests.setdefault(tuple(map(astuple, its)), []).append(request)
    for names in requests.values():
        yield _loss_text(listed(names), losses[names[0]], now)


def _loss_text(requests: str, losses: list[QuorumLoss], now: float) -> str:
    """Describe the longest time in which some requests had no quorum, and count the others."""
    longest = max(losses, key=lambda one: one.length(now))
    cause = f"without {some(longest.failing)}" if longest.failing else "with too few entries"
    others = f", and {plural(len(losses) - 1, 'more time')}" if losses[1:] else ""
    return f"{cause}, {requests} had no quorum {extent_text(longest, now)}{others}"
