"""What `features/servers/sim/budget.py` reports, for code that must not import the servers."""

from typing import NamedTuple


class Excess(NamedTuple):
    """A fault after which a region need not recover. With `risks_data`, it may also lose writes."""

    time: float
    reason: str
    risks_data: bool
