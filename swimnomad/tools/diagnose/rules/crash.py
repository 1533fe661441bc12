"""A process or its host died.

Peers suspect the node, and the node neither accuses nor refutes. A TCP ping to it cannot connect,
which memberlist does not log. That alone fits a stop or a broken network too. A crash shows as a
start without a shutdown, a log that ends, or a host that refuses connections.
"""

from collections.abc import Iterator

from swimnomad.base.prose import times
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import between, by_writer
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import SEVERAL, Sign, having
from swimnomad.tools.diagnose.reasoning.trouble import Trouble


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the nodes that crashed and restarted before gossip noticed.

    Such a crash shows only in the requests that failed while the node was dead.
    """
    requests = MessageKind.RAFT_FAILED, MessageKind.RPC_FAILED, MessageKind.SEND_FAILED
    errors = case.open(*requests, MessageKind.ELECTION)
    crashes = (incident for incident in case.explanations if incident.cause == "crash")
    known = {node for crash in crashes for node in crash.nodes}
    for node in sorted(case.deaths.keys() - known):
        about_node = (error for error in errors if case.peer_of(error) == node)
        while_dead = [error for error in about_node if case.was_dead(node, error.time)]
        intervals = [
            (during[0].time, start)
            for last, start in case.deaths[node]
            if (during := between(while_dead, last, start))
        ]
        if intervals:
            summary = _restarted(node, len(intervals))
            fault = InferredFault(tuple(intervals))
            yield Explanation("crash", (node,), Fit.CERTAIN, summary, while_dead, fault)


def _restarted(name: str, count: int) -> str:
    return (
        f"{name} stopped responding, and its log shows that it restarted {times(count)} without a"
        " shutdown, so the process crashed"
    )


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether the node's process died."""
    case, name = trouble.case, trouble.name
    fault = InferredFault(intervals=tuple(trouble.outages))
    accusations = trouble.outbound(Sign.SUSPECT)
    if trouble.restarts and trouble.outages:
        # A node that hung or was cut off may have been restarted to fix that.
        fit = Fit.PLAUSIBLE if trouble.is_hung or len(accusations) > 1 else Fit.CERTAIN
        return Assessment(fit, _restarted(name, len(trouble.restarts)), fault)
    if len(trouble.both(Sign.TCP_ONLY)) > SEVERAL or len(accusations) > 1:
        return None
    # Another incident may have taken the refutation that shows that the node is running.
    later = case.symptoms_between(
        trouble.end - case.interval, trouble.end + case.reach, trouble.node
    )
    if trouble.inbound(Sign.REFUTED) or having(later, Sign.REFUTED):
        return None
    if not trouble.outages:
        if not trouble.inbound(Sign.REFUSED):
            return None
        fault = InferredFault(intervals=((trouble.start, None),))
        return Assessment(Fit.PLAUSIBLE, f"{name} refuses connections, so it may be down", fault)
    return _judge_outage(trouble, fault)


def _judge_outage(trouble: Trouble, fault: InferredFault) -> Assessment:
    """Rate an outage that neither a restart nor a refutation ended."""
    case, name, log = trouble.case, trouble.name, trouble.log
    happened = trouble.describe_outages(trouble.outages)
    if log and any(abs(stop - trouble.start) <= case.gap for stop in log.stops):
        summary = f"{name} was shut down without leaving the cluster, so its peers marked it failed"
        return Assessment(Fit.PLAUSIBLE, summary, fault)
    kills = by_writer(case.of_kind(MessageKind.OOM_KILL))[trouble.node]
    if kills := [kill for kill in kills if abs(kill.time - trouble.start) <= case.gap]:
        return Assessment(Fit.CERTAIN, f"{happened}; its host ran out of memory", fault, kills)
    if log and log.last <= trouble.outages[-1].start + case.slack and trouble.is_gone:
        # The log of a process that hangs ends too, but its host still accepts connections.
        is_down = any("dial " in error.event.detail for error in trouble.inbound(Sign.UNREACHABLE))
        if not trouble.is_refused and (trouble.is_hung or not (case.has_tcp_pings or is_down)):
            summary = f"{happened}; its own log ends when it stopped, so it crashed or hangs"
            return Assessment(Fit.PLAUSIBLE, summary, fault)
        # A healthy node's log may be quiet too, so one peer's word is not enough.
        witnesses = {symptom.event.log for symptom in trouble.inbound(Sign.SUSPECT, Sign.FAILED)}
        # Without Serf, a node that is cut off may log nothing after its last failed probe.
        is_shown = len(witnesses) > 1 and not trouble.has_accused
        fit = Fit.CERTAIN if is_shown or trouble.is_refused else Fit.PLAUSIBLE
        return Assessment(
            fit, f"{happened}; its own log ends when it stopped, so it crashed", fault
        )
    return _judge_by_peers(trouble, happened, fault)


def _judge_by_peers(trouble: Trouble, happened: str, fault: InferredFault) -> Assessment:
    """Rate an outage that the node's own log does not explain."""
    log = trouble.log
    if trouble.is_refused and not trouble.outbound(Sign.REFUTED):
        summary = f"{happened}; its host refused connections, so the process was stopped or crashed"
        # If it never passed a probe, the refusals may come from a wrongly advertised address.
        fit = Fit.LIKELY if trouble.is_newcomer and not log else Fit.CERTAIN
        # Only its own log tells a crash from a planned restart.
        return Assessment(fit, summary, fault, is_shown=trouble.is_gone or log is not None)
    summary = f"{happened}; it was stopped or crashed, or it was cut off: no line shows which"
    has_run = trouble.backlash or trouble.outbound(Sign.REFUTED, Sign.SUSPECT)
    # If only one node reports the failure, that node or the path may be at fault instead.
    is_confirmed = any(failure.is_confirmed for failure in trouble.inbound(Sign.FAILED))
    if has_run or (log and not trouble.is_gone) or not is_confirmed:
        return Assessment(Fit.POSSIBLE, summary, fault)
    fit = Fit.LIKELY if trouble.is_gone else Fit.PLAUSIBLE
    return Assessment(fit, summary, fault, is_shown=False)


RULE = Rule(
    cause="crash",
    order=30,
    searches=((SearchStage.SERVERS, search),),
    judge=judge,
    advice=(
        "See whether and why {node} stopped: the end of its log, `journalctl -k` for the OOM"
        " killer, or `kubectl describe pod`.",
        "If it is still down, start it with its data directory; nothing is lost. If it is a server,"
        " stop no other until it is back, and remove it only if it is gone for good.",
    ),
    check="see whether the log of {node} ends or starts again at that time",
)
