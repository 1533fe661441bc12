"""Emits hand-written events, for tests of the facts without a cluster."""

from swimnomad.protocol.cluster_events import SuspicionResolved, ViewChanged
from swimnomad.protocol.swim.remarks import SuspicionEnded
from swimnomad.scenario.facts.dict_tables import CorrectPairs
from swimnomad.scenario.facts.events import StartedConverged
from swimnomad.scenario.facts.faults import (
    FaultInjected,
    FaultKind,
    FaultRemoved,
    ProbeTiming,
    RestartFinished,
)
from swimnomad.scenario.facts.lists import ConvergenceTracked, ListsDescribed
from swimnomad.scenario.facts.nodes import ClusterDeclared
from swimnomad.scenario.facts.pair_watch import PairWatch
from swimnomad.scenario.facts.stream import CheckInputs, EventStream
from swimnomad.scenario.spec.features import FEATURES
from swimnomad.scenario.spec.targets import NodePlaces
lazy from swimnomad.features.servers.leadership import LeadershipClaimed

TIMING = ProbeTiming(interval=1.0, timeout=0.5, grace=10.0)


class Rule:
    """A rule for a `PairWatch`. By default, it treats no two subjects alike."""

    def __init__(self, allowed, kind_of=lambda subject: subject):
        self.allowed, self.kind_of = allowed, kind_of


class Watches(CheckInputs, list):
    def follow(self, change):
        for watch in self:
            watch.follow(change)


class Feed(EventStream):
    """Running nodes, which report their suspicions if `traces` is true."""

    def __init__(self, names, *, labels=None, is_converged=True, traces=False):
        super().__init__(TIMING, features=FEATURES)
        self.checker, labels = Watches(), labels or {}
        self.correct = CorrectPairs(self.facts.lists, self.facts.nodes)
        regions = dict.fromkeys(names, "eu")
        self.emit(ClusterDeclared(0.0, regions, NodePlaces(regions), labels))
        self.emit(ListsDescribed(0.0, show_suspicions=traces, show_probes=traces))
        self.lives(0.0, names, "running")
        self.emit(ConvergenceTracked(0.0))
        for label in {labels.get(name) for name in names} if is_converged else ():
            self.emit(StartedConverged(0.0, [one for one in names if labels.get(one) == label]))

    def lives(self, now, names, life):
        for name in names:
            self.set_life(now, name, life)
            if life == "running":
                self.emit(RestartFinished(now, name, is_reachable=True))

    def see(self, now, observers, subject, seen, incarnation=None, accuser=None):
        for observer in observers:
            self.emit(ViewChanged(now, observer, subject, seen, incarnation, accuser))

    def accuse(self, now, accuser, subject, *, told="", incarnation=1):
        """Fail a probe of `accuser`, and spread the suspicion to the nodes `told`."""
        self.see(now, [accuser, *told], subject, "suspect", incarnation, accuser)

    def resolve(self, now, observer, *fields):
        self.emit(SuspicionResolved(now, observer, SuspicionEnded(*fields)))

    def fault(self, word, start, nodes, other_side=None, **fields):
        """Inject a fault, and return the function that ends it."""
        number = len(self.facts.faults.all)
        self.emit(FaultInjected(start, FaultKind(word), nodes, other_side, **fields))
        return lambda now: self.emit(FaultRemoved(now, number))

    def claim(self, now, server, is_leader=True):
        self.emit(LeadershipClaimed(now, server, is_leader))

    def watch(self, rule, now):
        watch = PairWatch(
            self.facts.nodes.lives, self.facts.lists.views, self.facts.lists.leaving, rule, now
        )
        self.checker.append(watch)
        return watch
