"""The base of the facts' topics, each of which keeps one part of a run's state.

A topic changes only in its handlers, which `Facts.apply` calls. A handler may return a `Change`.
That is passed to the other topics like an event, and then to the running checks.
"""

from collections.abc import Callable
from typing import Any, Literal, NamedTuple, NewType

from swimnomad.base.values import Value

FeatureAspect = NewType("FeatureAspect", str)
Aspect = (
    Literal["nodes", "views", "server-views", "raft", "health", "news", "errors", "queues"]
    | FeatureAspect
)
"""What a check can depend on. `nodes` stands for processes, steps and faults, which all do."""
Handler = Callable[[Any, Any], "Change | None"]


class Change(Value, frozen=True, gc=False):
    """Base class for the consequences of an event, which one topic derives for the others."""


class Subscription(NamedTuple):
    """A handler, the type of its events or changes, and the aspects that it changes."""

    handler: Handler
    kind: type
    aspects: tuple[Aspect, ...]


SUBSCRIPTIONS: dict[str, list[Subscription]] = {}
"""The handlers of each topic, by the name of its class."""


def on[H: Handler](kind: type, *aspects: Aspect) -> Callable[[H], H]:
    """Declare a method as the handler of an event or a change.

    The checks that read `aspects` are decided on the old state before the handler runs.
    """

    def subscribe(handler: H) -> H:
        topic = handler.__qualname__.partition(".")[0]
        SUBSCRIPTIONS.setdefault(topic, []).append(Subscription(handler, kind, aspects))
        return handler

    return subscribe
