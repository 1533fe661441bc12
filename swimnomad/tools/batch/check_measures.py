"""The measures that show how close a run came to failing a check."""

from collections.abc import Mapping

from swimnomad.tools.batch import measures

_MEMBERSHIP = (measures.CONVERGENCE, measures.UNCONVERGED)
_MEASURES: Mapping[str, tuple[str, ...]] = {
    "agree": _MEMBERSHIP,
    "clients-down": (measures.CLIENTS_DOWN,),
    "converged": _MEMBERSHIP,
    "delivered": ("update_p99_s", "update_all_s", "updates_missed"),
    "detected": (measures.DETECTION,),
    "dissemination": ("failure_spread_all_s",),
    "event-delivered": (measures.EVENT_SPREAD, "events_lost"),
    "flaps": (measures.HEALTHY_FLAPS, measures.FAULTY_FLAPS),
    "leader": (measures.LEADERLESS,),
    "linearizable": (measures.LOST_DATA,),
    "load": (measures.TRAFFIC, "messages_per_node_second"),
    "no-lost-writes": (measures.LOST_DATA,),
    "queues": ("queue_peak",),
    "ring-quorum": ("ring_write_outage_s", "ring_read_outage_s"),
    "stable-queues": ("queue_growth", "queue_peak"),
    "status": (measures.HEALTHY_FLAPS, measures.FAULTY_FLAPS, measures.CONVERGENCE),
}
"""The measures of each check that does not have the name of its measure."""


def measures_of_check(word: str) -> tuple[str, ...]:
    """Return the names of a check's measures, which not every check has."""
    namesake = word.replace("-", "_")
    return _MEASURES.get(word, (namesake,) if namesake in measures.MEASURES else ())
