"""A process was paused or starved of CPU.

Its kernel still accepts connections, so TCP pings connect and then time out. The node's own log is
silent until it resumes and refutes the suspicion. A starved node also misses acks from peers.
"""

from __future__ import annotations

import math
from statistics import median

from swimnomad.scenario.spec.prose import plural, times
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.rule import Assessment, Fit, Rule
from swimnomad.tools.diagnose.reasoning.symptoms import PROBE_FAILURES, Sign, accusers
from swimnomad.tools.diagnose.reasoning.trouble import Trouble
from swimnomad.tools.diagnose.reasoning.wording import lasting


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether the node was paused or starved."""
    case, name, outages = trouble.case, trouble.name, trouble.outages
    refutations = trouble.inbound(Sign.REFUTED)
    if not outages and not refutations:
        return None
    guessed = tuple((one.time - 3 * case.interval, one.time) for one in refutations)
    fault = InferredFault(intervals=tuple(outages) or guessed)
    count = len(fault.intervals)
    lengths = [end - start for start, end in outages if end is not None]
    happened = f"{name} stopped responding{f' {times(count)}' if count > 1 else ''}"
    happened += lasting(case, median(lengths)) if lengths else ""
    unanswered = trouble.inbound(Sign.UNANSWERED)
    # A probe that was under way when the pause began fails when it ends.
    is_quiet = len(trouble.outbound(*PROBE_FAILURES)) <= count
    tcp_only = trouble.both(Sign.TCP_ONLY)
    if trouble.unanswered_rate >= 0.6 and len(tcp_only) <= len(unanswered):
        is_clear = len(unanswered) > 1 + 3 * len(tcp_only) and trouble.unanswered_rate >= 0.8
        is_clear &= len(unanswered) > 2 or bool(trouble.inbound(Sign.FAILED))
        fit = Fit.CERTAIN if is_clear and (is_quiet or len(unanswered) > 4) else Fit.LIKELY
        is_brief = count > 3 and not trouble.inbound(Sign.FAILED)
        if is_brief or not is_quiet:
            reason = "it accepts connections but answers late, so the process is starved of CPU"
        elif refutations and _is_silent(trouble):
            reason = "its own log is silent then, so the process was paused"
        else:
            reason = "its host still accepted connections, so the process was paused or starved"
        return Assessment(fit, f"{happened}; {reason}", fault)
    if trouble.restarts or len(tcp_only) > 2 * count:
        return None
    is_unaware = bool(refutations) and not trouble.is_gone
    is_unaware &= not trouble.outbound(*PROBE_FAILURES)
    if is_unaware and len(accusers(trouble.inbound(Sign.SUSPECT))) > 1 and _is_silent(trouble):
        # If a whole VM is paused, its kernel accepts no connections either.
        fit = Fit.CERTAIN if trouble.inbound(Sign.FAILED) else Fit.LIKELY
        return Assessment(fit, f"{happened}; its own log is silent then, so it was paused", fault)
    if case.has_tcp_pings and len(trouble.inbound(Sign.SUSPECT)) > 1 and not unanswered:
        may_be_vm = is_quiet and not trouble.is_gone and (refutations or trouble.log is None)
        return Assessment(Fit.POSSIBLE, f"{happened}, as if paused", fault) if may_be_vm else None
    if not refutations:
        is_flapping = count > 1 and is_quiet and not trouble.is_gone
        fit = Fit.LIKELY if is_flapping and trouble.inbound(Sign.FAILED) else Fit.POSSIBLE
        return Assessment(fit, f"{happened}, as if it had been paused", fault)
    summary = f"{name} had to refute {plural(len(refutations), 'suspicion')}"
    if not is_quiet:
        return Assessment(Fit.PLAUSIBLE, f"{summary} and missed acks, as if short of CPU", fault)
    fit = Fit.LIKELY if len(accusers(trouble.symptoms)) > 1 else Fit.PLAUSIBLE
    return Assessment(fit, f"{summary} but saw no trouble itself, as if it had been paused", fault)


def _is_silent(trouble: Trouble) -> bool:
    log, slack = trouble.log, trouble.case.slack
    return log is not None and not any(
        log.wrote_between(start + slack, (end or math.inf) - slack)
        for start, end in trouble.outages
    )


RULE = Rule(
    cause="pause",
    order=20,
    judge=judge,
    advice=(
        "Look for what stalls {node}: CPU limits (`nr_throttled` in `cpu.stat`), steal time,"
        " swapping, garbage collection, or VM snapshots and migrations.",
        "If the pauses cannot be avoided, a longer suspicion timeout tolerates them, but delays the"
        " detection of real failures.",
    ),
    check="look for a gap in the log of {node}, and at its CPU and memory metrics",
    is_tunable=True,
)
