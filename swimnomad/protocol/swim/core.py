"""The interface between a protocol core and the driver that performs its I/O."""

from __future__ import annotations

from typing import Any, Protocol

from swimnomad.protocol.swim.effects import Effect


class Core(Protocol):
    """A sans-I/O protocol stack, which takes an input and the current time and returns effects.

    `SwimNode`, `SerfNode` and `NomadCore` implement it, each wrapping the previous one. The
    drivers (`live` and `sim`) depend only on this interface.
    """

    def handle(self, incoming: Any, now: float) -> list[Effect]:  # noqa: ANN401 - each core has its own union
        """Apply one input at `now` (seconds, monotonic); return the effects in order."""
        ...
