"""The fields of a result that describe a drill."""

from swimnomad.base.values import Value
from swimnomad.scenario.results.measures import Figures


class FaultCost(Value, frozen=True):
    """What one fault of a drill cost, until the next fault. Null means not observed.

    Attributes:
        detection_s: Seconds from its start until all peers had marked its nodes failed or left.
        recovery_s: Seconds from its end until membership had converged and, with Raft, all servers
            followed a leader that had the earlier voters.
        leaderless_s: The longest time without a leader.
        voters_lost: The servers that were demoted or removed, even if only for a while.
        write_outage_s: The longest time from a write request until any write succeeded.
    """

    fault: str
    nodes: tuple[str, ...]
    detection_s: float | None
    recovery_s: float | None
    leader_before: str | None = None
    leader_after: str | None = None
    leaderless_s: float | None = None
    voters_lost: tuple[str, ...] | None = None
    write_outage_s: float | None = None


class DrillFigures(Figures, frozen=True):
    """The costs of a drill.

    Attributes:
        fault_costs: In a drill, what each fault cost.
    """

    fault_costs: tuple[FaultCost, ...] = ()
