"""Two figures: the time under a wrong suspicion, and the false positives of the Lifeguard paper."""

from swimnomad import History, figure


@figure(unit="s")
def wrongly_suspected(run: History) -> float:
    """The time for which a running node was suspected by any peer, summed over the nodes."""
    total, until = 0.0, dict[str, float]()
    for period in run.suspicions:
        if period.member_state == "running":
            start = max(period.start, until.get(period.member, period.start))
            until[period.member] = max(period.end, start)
            total += until[period.member] - start
    return total


@figure(unit="count")
def healthy_marked_failed(run: History) -> int:
    """The failure events about members that had no fault themselves."""
    return sum(one.status == "failed" and one.member not in run.faulty for one in run.changes)
