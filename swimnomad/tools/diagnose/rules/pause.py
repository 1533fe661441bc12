"""A process was paused or starved of CPU.

Its kernel still accepts connections, so TCP pings connect and then time out. The node's own log is
silent until it resumes and refutes the suspicion. A starved node also misses acks from peers.

Silence alone shows nothing, because a healthy node logs little at the default level.
"""

import math
from collections.abc import Iterator

from swimnomad.base.prose import plural
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import bursts, by_writer
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import (
    PROBE_FAILURES,
    SEVERAL,
    Sign,
    accusers,
    events_of,
)
from swimnomad.tools.diagnose.reasoning.trouble import Trouble
from swimnomad.tools.diagnose.reasoning.wording import node_text

UNANSWERED_LIKELY = 0.6
"""Fraction of failed probes whose TCP ping connected. Under packet loss, about half do."""
_UNDECIDED = "these lines do not show whether it stalled or packets were lost"


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the nodes whose kernel reported a stall while they had gossip trouble."""
    for node, stalls in by_writer(case.open(MessageKind.HOST_STALL)).items():
        for burst in bursts(stalls, case.reach):
            # The kernel reports a stall only after it has lasted for 20 s or more.
            start, end = burst[0].time - case.linger, burst[-1].time + case.gap
            if symptoms := case.explain_writer(node, start, end):
                summary = (
                    f"{node_text(case, node)} lost contact with its peers while its kernel reported"
                    " a stall, so the fault is on its own host"
                )
                events = [*burst, *events_of(symptoms)]
                fault = InferredFault(((min(event.time for event in events), burst[-1].time),))
                yield Explanation("pause", (node,), Fit.LIKELY, summary, events, fault)


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether the node was paused or starved."""
    case, outages = trouble.case, trouble.outages
    refutations = trouble.inbound(Sign.REFUTED)
    if not outages and not refutations:
        return None
    guessed = tuple((reply.time - case.slack - case.interval, reply.time) for reply in refutations)
    # On average, a pause begins one interval before the first probe that it fails.
    pauses = tuple((start - case.interval, end) for start, end in outages)
    fault = InferredFault(intervals=pauses or guessed)
    count = len(fault.intervals)
    # Refutations alone do not show how long a pause lasted.
    happened = trouble.describe_outages(pauses or [(start, None) for start, _ in guessed])
    # A probe that was under way when the pause began fails when it ends.
    is_quiet = len(trouble.outbound(*PROBE_FAILURES)) <= count
    if trouble.unanswered_rate >= UNANSWERED_LIKELY:
        return _judge_unanswered(trouble, happened, fault, is_quiet=is_quiet)
    # Where packets travel over TCP, those to a paused process are accepted, and none fails.
    is_lossy = case.product.packets == "tcp" and len(trouble.both(Sign.UNREACHABLE)) > count
    if trouble.restarts or is_lossy:
        return None
    return _judge_suspected(trouble, happened, fault, is_quiet=is_quiet)


def _judge_suspected(
    trouble: Trouble, happened: str, fault: InferredFault, *, is_quiet: bool
) -> Assessment | None:
    """Rate a node that was suspected, although few TCP pings show that its host was up."""
    refutations, suspicions = trouble.inbound(Sign.REFUTED), trouble.inbound(Sign.SUSPECT)
    has_failed = bool(trouble.inbound(Sign.FAILED))
    is_unaware = refutations and not (trouble.is_gone or trouble.has_accused)
    if is_unaware and len(accusers(suspicions)) > 1 and _is_silent(trouble):
        # If a whole VM is paused, its kernel accepts no connections either. A running node would
        # have logged failed probes of its own in the time that it takes to be marked failed.
        summary = f"{happened}, but neither restarted nor noticed it, so it was paused"
        fit = Fit.CERTAIN if has_failed else Fit.LIKELY
        return Assessment(fit, summary, fault, is_shown=has_failed)
    if trouble.case.has_tcp_pings and len(suspicions) > 1 and not trouble.inbound(Sign.UNANSWERED):
        return None
    if not refutations:
        is_flapping = len(fault.intervals) > 1 and is_quiet and not trouble.is_gone
        fit = Fit.LIKELY if is_flapping and has_failed else Fit.POSSIBLE
        return Assessment(fit, f"{happened}; {_UNDECIDED}", fault, is_shown=False)
    summary = f"{trouble.name} had to refute {plural(len(refutations), 'suspicion')}"
    summary += " and missed acks itself" if trouble.outbound(*PROBE_FAILURES) else ""
    if is_quiet and len(accusers(trouble.symptoms)) > 1:
        fit = Fit.LIKELY
    else:
        fit = Fit.PLAUSIBLE if len(trouble.symptoms) > 1 else Fit.POSSIBLE
    return Assessment(fit, f"{summary}; {_UNDECIDED}", fault, is_shown=False)


def _judge_unanswered(
    trouble: Trouble, happened: str, fault: InferredFault, *, is_quiet: bool
) -> Assessment:
    """Rate a node whose host accepted most TCP pings, although they got no answer."""
    unanswered, has_failed = trouble.inbound(Sign.UNANSWERED), bool(trouble.inbound(Sign.FAILED))
    is_clear = len(unanswered) > 1 + SEVERAL * len(trouble.both(Sign.TCP_ONLY))
    fit = Fit.CERTAIN if is_clear and (len(unanswered) >= SEVERAL or has_failed) else Fit.LIKELY
    # One peer's timeouts may be lost packets, and a node that accuses it was running.
    is_mutual = trouble.outbound(Sign.REFUTED) and len(accusers(unanswered)) == 1
    is_witnessed = trouble.is_confirmed or trouble.log is not None
    if is_mutual or not (is_witnessed or trouble.case.log_of(unanswered[0].event).mixed):
        summary = f"{happened}, although its host accepted connections; {_UNDECIDED}"
        fit = fit if len(unanswered) > 1 else Fit.POSSIBLE
        return Assessment(fit, summary, fault, is_shown=False)
    is_brief = len(fault.intervals) > SEVERAL and not has_failed
    if is_brief or not is_quiet:
        reason = "it accepts connections but answers late, so the process is starved of CPU"
    elif trouble.inbound(Sign.REFUTED) and _is_silent(trouble):
        reason = "its host accepted connections and its own log is silent, so it was paused"
    else:
        reason = "its host still accepted connections, so the process was paused or starved"
    return Assessment(fit, f"{happened}; {reason}", fault)


def _is_silent(trouble: Trouble) -> bool:
    log, slack = trouble.log, trouble.case.slack
    return log is not None and not any(
        log.wrote_between(start + slack, (end or math.inf) - slack)
        for start, end in trouble.outages
    )


RULE = Rule(
    cause="pause",
    order=20,
    searches=((SearchStage.MESSAGES, search),),
    judge=judge,
    advice=(
        "Look for what stalls {node}: CPU limits (`nr_throttled` in `cpu.stat`), steal time,"
        " swapping, garbage collection, or VM snapshots and migrations.",
        "If the pauses cannot be avoided, {patience} tolerates them, but delays the"
        " detection of real failures.",
    ),
    check="look for a gap in the log of {node}, and at its CPU and memory metrics",
    is_tunable=True,
)
