"""Serf statistics for operators, formatted as strings.

Source: serf v0.9.5, serf/serf.go, Stats.
"""

from swimnomad.protocol.serf.lamport import Clocks
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.queues import BroadcastQueues


def stats_block(
    table: SerfMemberTable,
    clocks: Clocks,
    queues: BroadcastQueues,
    *,
    health_score: int,
    is_encrypted: bool,
    coordinate_resets: int | None = None,
) -> dict[str, str]:
    """Return the `serf` block of `/v1/agent/self`. `members` includes failed and left members.

    As in Serf, `coordinate_resets` is omitted if network coordinates are disabled.
    """
    numbers = {
        "members": len(table),
        "failed": table.failed_count,
        "left": table.left_count,
        "health_score": health_score,
        "member_time": clocks.member.time,
        "event_time": clocks.event.time,
        "query_time": clocks.query.time,
        "intent_queue": len(queues.intents),
        "event_queue": len(queues.events),
        "query_queue": len(queues.queries),
    }
    block = {key: str(number) for key, number in numbers.items()}
    if coordinate_resets is not None:
        block["coordinate_resets"] = str(coordinate_resets)
    block["encrypted"] = "true" if is_encrypted else "false"
    return block
