"""The timer effects and the timer input that all cores share.

A timer is a hashable key that names what it was set for, so a stale timer is harmless. Each core
has its own type of key.
"""

from typing import final

from swimnomad.base.values import Value


class SetTimer[Key](Value, frozen=True, gc=False):
    """Deliver `TimerFired(timer)` at time `at` on the node's clock. Resets it if already set."""

    timer: Key
    at: float


class CancelTimer[Key](Value, frozen=True, gc=False):
    """Cancel the timer. Cancelling an unknown timer has no effect."""

    timer: Key


@final
class TimerFired[Key](Value, frozen=True, gc=False):
    """A timer set by `SetTimer` expired. Delivered exactly once, possibly late but never early."""

    timer: Key
