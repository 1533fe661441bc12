"""A process or its host died.

Peers suspect the node, and the node neither accuses nor refutes. A TCP ping to it cannot connect,
which memberlist does not log.
"""

from __future__ import annotations

from swimnomad.scenario.spec.prose import times
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.rule import Assessment, Fit, Rule
from swimnomad.tools.diagnose.reasoning.symptoms import Sign
from swimnomad.tools.diagnose.reasoning.trouble import Trouble
from swimnomad.tools.diagnose.reasoning.wording import lasting


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether the node's process died."""
    case, name, log = trouble.case, trouble.name, trouble.log
    fault = InferredFault(intervals=tuple(trouble.outages))
    is_hung = trouble.unanswered_rate >= 0.5
    accusations = trouble.outbound(Sign.SUSPECT)
    if trouble.restarts and trouble.outages:
        # A node that hung or was cut off may have been restarted to fix that.
        fit = Fit.PLAUSIBLE if is_hung or len(accusations) > 1 else Fit.CERTAIN
        count = times(len(trouble.restarts))
        summary = f"{name} stopped responding, and its log shows that it restarted {count}"
        return Assessment(fit, f"{summary} without a shutdown, so the process crashed", fault)
    if len(accusations) > 1 or trouble.heard_accusations or len(trouble.both(Sign.TCP_ONLY)) > 3:
        return None
    if trouble.inbound(Sign.REFUTED) and not trouble.is_gone:
        return None
    if not trouble.outages:
        if not trouble.inbound(Sign.REFUSED, Sign.UNREACHABLE):
            return None
        fit = Fit.PLAUSIBLE if trouble.inbound(Sign.REFUSED) else Fit.POSSIBLE
        fault = InferredFault(intervals=((trouble.start, None),))
        return Assessment(fit, f"Connections to {name} fail, so it may be down", fault)
    if is_hung:
        return Assessment(Fit.POSSIBLE, f"{name} stopped responding", fault)
    start, end = trouble.outages[0]
    happened = f"{name} stopped responding" + (
        " and did not come back" if trouble.is_gone else lasting(case, (end or start) - start)
    )
    if log and any(abs(stop - trouble.start) <= case.gap for stop in log.stops):
        summary = f"{name} was shut down without leaving the cluster, so its peers marked it failed"
        return Assessment(Fit.PLAUSIBLE, summary, fault)
    if trouble.inbound(Sign.REFUSED) and not trouble.outbound(Sign.REFUTED):
        summary = f"{happened}; its host refuses connections, so the process died"
        # If it never passed a probe, the refusals may come from a wrongly advertised address.
        fit = Fit.LIKELY if trouble.is_newcomer and not log else Fit.CERTAIN
        return Assessment(fit, summary, fault)
    if log and log.last <= trouble.outages[-1].start + case.slack and trouble.is_gone:
        # A healthy node's log may be quiet too, so one peer's word is not enough.
        witnesses = {one.event.log for one in trouble.inbound(Sign.SUSPECT, Sign.FAILED)}
        fit = Fit.CERTAIN if len(witnesses) > 1 else Fit.LIKELY
        return Assessment(fit, f"{happened}; its own log ends then, so it crashed", fault)
    summary = f"{happened}, as if it had crashed"
    has_run = trouble.backlash or trouble.outbound(Sign.REFUTED, Sign.SUSPECT)
    if has_run or (log and not trouble.is_gone):
        return Assessment(Fit.POSSIBLE, summary, fault)
    # A paused process would have left TCP pings unanswered.
    is_closed = case.has_tcp_pings and trouble.inbound(Sign.SUSPECT)
    is_likely = trouble.is_gone or (is_closed and trouble.inbound(Sign.FAILED))
    return Assessment(Fit.LIKELY if is_likely else Fit.PLAUSIBLE, summary, fault)


RULE = Rule(
    cause="crash",
    order=30,
    judge=judge,
    advice=(
        "Find out why {node} stopped: the end of its log, `journalctl -k` for the OOM killer, or"
        " `kubectl describe pod`.",
        "Gossip worked as intended. For a planned stop, make the node leave first.",
    ),
    check="see whether the log of {node} ends or starts again at that time",
)
