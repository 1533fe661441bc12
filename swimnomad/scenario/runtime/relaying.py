"""Forwards an observer's notifications to another process, or to several observers."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from swimnomad.base.names import Value
from swimnomad.scenario.runtime.observer import NOBODY, RunObserver


class Told(Value, frozen=True):
    """A method of `RunObserver` was called."""

    method: str
    arguments: tuple[Any, ...]
    named: Mapping[str, Any]

    def tell(self, observer: RunObserver) -> None:
        """Call the method of another one."""
        getattr(observer, self.method)(*self.arguments, **self.named)


class ForwardingObserver(RunObserver):
    """Sends every notification on."""

    def __init__(self, send: Callable[[Told], None]) -> None:
        self.send = send


def watched_by_all(observers: Sequence[RunObserver]) -> RunObserver:
    """One observer in the place of several."""

    def tell_all(told: Told) -> None:
        for observer in observers:
            told.tell(observer)

    return ForwardingObserver(tell_all) if len(observers) > 1 else (*observers, NOBODY)[0]


def _relayed(method: str) -> Callable[..., None]:
    def relay(self: ForwardingObserver, *arguments: object, **named: object) -> None:
        self.send(Told(method, arguments, named))

    return relay


for _method in vars(RunObserver):
    if not _method.startswith("_"):
        setattr(ForwardingObserver, _method, _relayed(_method))
