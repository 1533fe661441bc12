"""The true state of a run, and what each node believes about it.

The facts are a function of the run's events: what the steps did, and what the nodes reported.
`EventStream` is the only caller of `Facts.apply`. Checks and results only read the topics,
whatever the backend.

The facts hold no callbacks. A part of the run that must react to an event, such as the restart of a
program that has exited, listens to the stream.
"""

from collections.abc import Callable, Container
from types import MethodType
from typing import Any

from swimnomad.protocol.cluster_events import RunEvent, ViewChanged
from swimnomad.scenario.facts.deliveries import Deliveries
from swimnomad.scenario.facts.detection import Detections
from swimnomad.scenario.facts.failures import FailureEvents
from swimnomad.scenario.facts.faults import FaultLog, ProbeTiming
from swimnomad.scenario.facts.flaps import Flaps
from swimnomad.scenario.facts.leaves import Leaves
from swimnomad.scenario.facts.lists import MemberLists
from swimnomad.scenario.facts.messages import Messages
from swimnomad.scenario.facts.nodes import NodeTable
from swimnomad.scenario.facts.queues import Queues
from swimnomad.scenario.facts.samples import Samples
from swimnomad.scenario.facts.steps import StepEffects
from swimnomad.scenario.facts.tags import MemberTags
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import SUBSCRIPTIONS, Aspect, Change
from swimnomad.scenario.facts.user_errors import UserErrors
from swimnomad.scenario.spec.features import declared, feature_of


class FeatureTopic:
    """Base class for the topics of features. They get each event after the engine's topics."""

    def __init__(self, facts: Facts) -> None:
        self._nodes, self._faults = facts.nodes, facts.faults

    def counts(self) -> dict[str, int]:
        """Return the counters that a check compares with their values at its start."""
        return {}


class Facts:
    """The topics of one run: the engine's as attributes, and those of features through `of`."""

    def __init__(
        self, timing: ProbeTiming, timeline: Timeline, features: Container[str] = ()
    ) -> None:
        self.timeline = timeline
        self.nodes = nodes = NodeTable(timeline)
        self.lists = lists = MemberLists(timeline, nodes)
        self.faults = faults = FaultLog(timing)
        self.detection = Detections(nodes, lists, faults)
        self.failures = FailureEvents(nodes, lists, faults)
        self.flaps = Flaps(nodes, lists, faults)
        self.leaves = Leaves(nodes)
        self.messages = Messages(timeline)
        self.deliveries = Deliveries(timeline, nodes)
        self.tags = MemberTags(timeline)
        self.queues = Queues(faults)
        self.samples = Samples()
        self.steps = StepEffects()
        self.user_errors = UserErrors()

        self._handlers: dict[type, list[Callable[[Any], Change | None]]] = {}
        self._aspects: dict[type, tuple[Aspect, ...]] = {}
        self._of_features: dict[type, Any] = {}
        for topic in list(vars(self).values()):
            self._subscribe(topic)
        for kind in declared(FeatureTopic, "facts", features):
            self.of(kind)

    def of[Topic: FeatureTopic](self, kind: type[Topic]) -> Topic:
        """Return a topic of a feature. Unless the run started with that feature, it starts now."""
        topic: Topic | None = self._of_features.get(kind)
        if topic is None:
            topic = self._of_features[kind] = kind(self)
            self._subscribe(topic)
        return topic

    @property
    def features(self) -> set[str]:
        """The features that have a topic in this run."""
        return set(map(feature_of, self._of_features))

    def feature_counts(self) -> dict[str, int]:
        """Return the `FeatureTopic.counts` of all topics."""
        topics = self._of_features.values()
        return {name: count for topic in topics for name, count in topic.counts().items()}

    def _subscribe(self, topic: object) -> None:
        for handler, kind, aspects in SUBSCRIPTIONS.get(type(topic).__name__, ()):
            self._handlers.setdefault(kind, []).append(MethodType(handler, topic))
            self._aspects[kind] = (*self._aspects.get(kind, ()), *aspects)

    def aspects_of(self, event: RunEvent) -> tuple[Aspect, ...]:
        """Return what an event is about to change, as far as checks can read it."""
        if type(event) is ViewChanged:
            return self.lists.aspects_of(event)
        return self._aspects.get(type(event), ())

    def apply(self, event: RunEvent | Change, notify: Callable[[Change], None]) -> None:
        """Update the topics in their order, and pass each resulting change to `notify`."""
        for handler in self._handlers.get(type(event), ()):
            if (change := handler(event)) is not None:
                self.apply(change, notify)
                notify(change)
