"""Records the periods in which a running agent could not be observed."""

from collections.abc import Callable

from swimnomad.scenario.facts.events import ObservedState, Unobserved
from swimnomad.scenario.facts.lists import NodeUnobserved
from swimnomad.scenario.facts.stream import EventStream

SAMPLE_LIFETIME = 3.0
"""Seconds for which a reply is used while later requests fail, as they may on a busy machine."""


class Silences:
    """The age of each node's latest sample."""

    def __init__(
        self, stream: EventStream, on_silence: Callable[[float, str, ObservedState], None]
    ) -> None:
        self._on_silence = on_silence
        self._stream, self._facts = stream, stream.facts
        self._sampled_at: dict[tuple[str, ObservedState], float] = {}
        self._open: set[tuple[str, ObservedState]] = set()
        """The periods that have not ended."""

    def sampled(self, now: float, node: str, state: ObservedState) -> None:
        """Note that a node's state is known, and that further samples are expected."""
        if (node, state) in self._sampled_at:
            self._note_age(now, node, state)
        self._sampled_at[node, state] = now
        self._open.discard((node, state))

    def forget(self, node: str) -> None:
        """Expect no samples from a process that has exited."""
        self._sampled_at = {key: at for key, at in self._sampled_at.items() if key[0] != node}

    def is_silent(self, node: str) -> bool:
        """Return whether one of a node's samples was too old at the last review."""
        return any(key[0] == node and key in self._sampled_at for key in self._open)

    def review(self, now: float) -> None:
        """Record or extend a period for each running node whose latest sample is too old."""
        for node, state in self._sampled_at:
            if self._facts.nodes.lives[node] == "running":
                self._note_age(now, node, state)
            else:
                self._sampled_at[node, state] = now
                self._open.discard((node, state))

    def _note_age(self, now: float, node: str, state: ObservedState) -> None:
        since = self._sampled_at[node, state]
        if now - since < SAMPLE_LIFETIME:
            return
        self._open.add((node, state))
        period = Unobserved(node, state, round(since, 6), round(now, 6))
        self._stream.emit(NodeUnobserved(now, period))
        self._on_silence(now, node, state)
