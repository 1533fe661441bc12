"""The order of a result's fields in JSON, in a sweep's files and on pages.

It is the order in which they were released, so that a new field or feature moves no column. A field
that is not listed comes last, and a listed one need not exist.
"""

from collections.abc import Mapping

RELEASED = """
    scenario backend seed passed checks wall_seconds cluster_seconds nodes journal_sha256 detection
    false_positives messages bytes load busy_seconds close_calls closest_call convergence_s
    excused_reports reserve_s flaps flap_episodes warnings summary leader_changes leaderless_s
    write_outage_s write_outages failed_members mtu skipped settings clients_down
    running_clients_down client_down_periods app_errors headline facts notes fault_costs
    app_messages app_bytes logged_errors first_logged_error lost_data recovered lost_quorum
    write_outage_count write_outage_total_s write_outage_is_lower_bound leaderless_is_lower_bound
    has_membership event_spread failure_spread outside late_steps unobserved product profile
    notable_write_outages leaderless_periods user_events events_lost events_replayed tag_spread_s
    queues queue_peak dropped_messages unknown leave_failure_events leaves_taken_for_crashes
    updates_sent update_half_s update_p99_s update_all_s updates_missed update_spread queue_growth
    unhealthy_entries unhealthy_periods ring_write_outage_s ring_read_outage_s ring_outages
    ring_outage_is_lower_bound all_down_s ineffective_steps
""".split()  # noqa: SIM905 - a list would take a line for each name


def in_order[T](fields: Mapping[str, T]) -> dict[str, T]:
    """Return some fields of a result in their order."""
    return {name: fields[name] for name in RELEASED if name in fields} | dict(fields)
