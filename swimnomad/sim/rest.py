"""How the parts of a cluster report whether they can still change anything.

A run ends when all parts are at rest, and idle time is skipped only then. Each part answers from
its own state, so nothing else needs to know its timers. A part that does not answer is not at rest.

Rest must be permanent: a part that has reported it does so at any later time, unless a step or
another part disturbs it. So routine work is no unrest, even while it is in progress.

A formula only says when a part without progress is given up. Predicting rest from the facts of a
run would be wrong for each feature that the prediction does not know. Real agents cannot report, so
their parts wait for a quiet period.
"""

import math
from collections.abc import Collection, Iterator, Sequence
from enum import IntEnum, auto
from typing import NamedTuple

from swimnomad.base.values import Value

LONG_WAIT = 600.0
"""The seconds from which a run skips a wait in which nothing happens, or leaves it out."""
HORIZON = 3600.0
"""The most seconds that a run simulates while it waits for progress, or observes a disturbance."""


class Sign(IntEnum):
    """What an unrest means for the checks, in ascending order."""

    HARMLESS = auto()
    """No check can see the change, but skipped time must not omit it."""
    REMOVAL = auto()
    """Members that are gone will be reaped, but too late for a run to wait for that."""
    HIDDEN = auto()
    """Nothing is seen to be wrong."""
    STATUS = auto()
    """A list of members or of Raft peers will still change."""
    MISJUDGED = auto()
    """A live node is misjudged, or the servers have not settled on a leader."""


class Unrest(Value, frozen=True):
    """A reason why a part can still change something."""

    text: str
    """What a run waits for, as in `waiting for …`. It identifies the reason."""
    patience: float
    """The seconds without progress after which the unrest counts as endless."""
    count: int = 1
    """The amount of work that is left. A lower count is progress."""
    sign: Sign = Sign.HIDDEN
    due: float = -math.inf
    """The time before which nothing comes of it, if that is known."""
    can_recur: bool = True
    """Whether a fault that never ends can cause it again and again."""
    aspect: str = ""
    """What a check must read to depend on it; empty if all checks do."""


class Calm(NamedTuple):
    """The circumstances that will last."""

    since: float = -math.inf
    """The time of the last step, or of the end of the last fault."""
    sides: Sequence[Collection[str]] | None = None
    """The groups of running members that reach each other; None if there is no partition."""
    routine_writes: int = 0
    """How many Raft entries can be in flight at any time, because a drill keeps writing."""


class Part:
    """A part of a cluster that has state or timers."""

    @property
    def period(self) -> float:
        """The seconds in which its routine traffic repeats."""
        return 0.0

    @property
    def reaction_time(self) -> float:
        """The seconds that a disturbance may take to have its effect on the part."""
        return 0.0

    def disturbance(self) -> str:
        """Return what keeps disturbing the part, such as `a CPU limit`; empty if nothing does."""
        return ""

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        """Yield the reasons why the part is not at rest, those that are cheap to find first.

        Asking must not change the part.
        """
        yield Unrest(f"{type(self).__name__}, which does not report its rest", LONG_WAIT)
