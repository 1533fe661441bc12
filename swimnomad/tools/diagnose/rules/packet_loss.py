"""The link of one node, or the path between two groups, loses packets.

Only some probes fail, in both directions and in different ways, and suspicions are soon refuted.
A probe needs both directions, so loss in one direction looks the same.
"""

import math
from collections.abc import Iterator

from swimnomad.base.prose import plural
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import bursts
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.sides import CROSSING_MIN, split_of
from swimnomad.tools.diagnose.reasoning.symptoms import (
    COINCIDENCES,
    MOST,
    PLENTY,
    PROBE_FAILURES,
    SEVERAL,
    SOME,
    STRAY,
    Sign,
    accusers,
    events_of,
    having,
    involvement,
    targets,
)
from swimnomad.tools.diagnose.reasoning.trouble import BLOCKED_RATE, Trouble
from swimnomad.tools.diagnose.reasoning.wording import lasting_between, node_text, nodes_text

TIMEOUTS_PER_FAILURE = 1.5
"""Ratio of lost direct pings to failed probes above which indirect pings clearly get through."""
TCP_ONLY_MIN = 0.25
"""Minimum ratio of probes that succeed only over TCP to suspicions, to indicate UDP loss."""
RATE_ASSUMED, RATE_MAX = 0.1, 0.9
"""The rate of failed probes that is assumed if it cannot be estimated, and the cap on that rate."""
PATHS = 4
"""Number of UDP paths that a probe tries: the direct ping and three indirect pings."""


def search_groups(case: PoolCase) -> Iterator[Explanation]:
    """Yield the lossy paths between two groups, across which suspicions are still refuted."""
    for burst in bursts(having(case.unexplained(), *PROBE_FAILURES), case.gap):
        split = split_of([probe.pair for probe in burst if probe.accuser])
        if not split or not split.is_proven:
            continue
        start, end = burst[0].time, burst[-1].time
        during = having(case.unexplained(start, end - case.gap), Sign.REFUTED)
        heard = [reply for reply in during if reply.accuser and split.separates(*reply.pair)]
        is_two_way = {reply.target in split.small for reply in heard} == {True, False}
        if not is_two_way or len(heard) < MOST * len(having(burst, Sign.SUSPECT)):
            continue
        window = case.unexplained(start - case.slack, end + case.gap)
        symptoms = [symptom for symptom in window if symptom.sign is not Sign.FAILED]
        case.explain_with_aftermath(symptoms)
        summary = (
            f"{plural(len(burst), 'probe')} between {nodes_text(case, split.small)} and the other"
            f" nodes failed{lasting_between(case, start, end)}, while other messages got through;"
            " the path between these groups loses or delays packets"
        )
        sides = tuple(split.small), tuple(split.large)
        fault = InferredFault(((start - case.interval, end),), sides=sides)
        fit = Fit.CERTAIN if split.is_certain else Fit.LIKELY
        yield Explanation("packet-loss", sides[0], fit, summary, events_of(symptoms), fault)


def search_sends(case: PoolCase) -> Iterator[Explanation]:
    """Yield the nodes to and from which packets over TCP time out, while most probes succeed."""
    if case.product.packets != "tcp":
        return
    errors = having(case.unexplained(), Sign.UNREACHABLE)
    lost = (error for error in errors if error.event.kind is MessageKind.SEND_FAILED)
    for burst in bursts(lost, case.gap):
        ((node, count),) = involvement(burst).most_common(1)
        start, end = burst[0].time, burst[-1].time
        symptoms = case.own_symptoms(node, start - case.slack, end + case.gap)
        is_hub = count >= max(PLENTY, CROSSING_MIN * len(burst))
        # A node that is cut off for this long is marked failed.
        is_alive = end - start >= case.gap and not having(symptoms, Sign.FAILED)
        if not is_hub or not is_alive or len(having(symptoms, Sign.SUSPECT)) > STRAY * count:
            continue
        case.explain_with_aftermath(symptoms, node)
        summary = (
            f"{plural(count, 'packet')} to or from {node_text(case, node)} timed out"
            f"{lasting_between(case, start, end)} while most probes succeeded, so its link loses"
            " or delays packets"
        )
        fit = Fit.LIKELY if len(accusers(burst)) > 1 else Fit.PLAUSIBLE
        if min(len(accusers(burst)), len(targets(burst))) >= SEVERAL:
            fit = Fit.CERTAIN
        fault = InferredFault(((start, end),))
        yield Explanation("packet-loss", (node,), fit, summary, events_of(symptoms), fault)


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether the node's link is lossy."""
    case = trouble.case
    tcp_only, suspicions = trouble.both(Sign.TCP_ONLY), trouble.both(Sign.SUSPECT)
    timeouts, refutations = trouble.both(Sign.PING_TIMEOUT), trouble.both(Sign.REFUTED)
    failures, rate = len(tcp_only) + len(suspicions), trouble.udp_failure_rate
    has_signs_of_life = tcp_only or trouble.is_hung or trouble.outbound(Sign.SUSPECT)
    is_dead = trouble.is_gone and not has_signs_of_life
    if is_dead or not (failures or timeouts or refutations):
        return None
    loss = _loss_for(rate if rate is not None else RATE_ASSUMED)
    fault = InferredFault(intervals=trouble.periods, loss=loss, is_udp_only=not suspicions)
    count = plural(failures or len(timeouts) or len(refutations), "probe")
    duration = lasting_between(case, trouble.start, trouble.end)
    summary = f"{count} to or from {trouble.name} failed{duration} while other messages got through"
    is_shown = failures >= SOME and trouble.stands_out and _are_paths_open(trouble)
    summary += ", so its link loses or delays packets" if is_shown else ""
    return Assessment(_fit(trouble), summary, fault, is_shown=is_shown)


def _are_paths_open(trouble: Trouble) -> bool:
    """Return whether TCP pings show that the failing paths carry some packets.

    Refutations do not show that, because other peers relay them around a blocked path.
    """
    connected, suspicions = trouble.both(Sign.TCP_ONLY, Sign.UNANSWERED), trouble.both(Sign.SUSPECT)
    if not trouble.case.has_tcp_pings or len(connected) > len(suspicions):
        return True
    failing = {frozenset(suspicion.pair) for suspicion in suspicions}
    return any(frozenset(ping.pair) in failing for ping in connected)


def _fit(trouble: Trouble) -> Fit:
    """Rate how clearly some packets got through while others were lost."""
    tcp_only, suspicions = len(trouble.both(Sign.TCP_ONLY)), len(trouble.both(Sign.SUSPECT))
    failures, rate = tcp_only + suspicions, trouble.udp_failure_rate
    # At debug level, a lost direct ping is logged even if an indirect ping succeeds.
    timeouts = trouble.both(Sign.PING_TIMEOUT)
    is_recovered = len(timeouts) > TIMEOUTS_PER_FAILURE * failures + COINCIDENCES
    is_two_way = trouble.inbound(Sign.TCP_ONLY) or not trouble.inbound(Sign.SUSPECT)
    if tcp_only > 1 and tcp_only >= TCP_ONLY_MIN * suspicions and is_two_way:
        is_partial = rate is not None and rate < (BLOCKED_RATE if suspicions > 1 else MOST)
        return Fit.CERTAIN if (is_recovered or is_partial) and failures >= PLENTY else Fit.LIKELY
    has_survived = is_recovered and not trouble.inbound(Sign.FAILED)
    is_reached = len(trouble.inbound(Sign.REFUTED)) > 1 or trouble.is_reached_at_times
    return Fit.LIKELY if has_survived or is_reached else Fit.POSSIBLE


def _loss_for(failure_rate: float) -> float:
    """Return the loss on a node's link at which this fraction of its probes gets no UDP ack.

    The direct ping and each of three indirect pings cross the link twice.
    """
    return round(1 - math.sqrt(1 - min(failure_rate, RATE_MAX) ** (1 / PATHS)), 2)


RULE = Rule(
    cause="packet-loss",
    order=50,
    searches=((SearchStage.GROUPS, search_groups), (SearchStage.GROUPS, search_sends)),
    judge=judge,
    advice=(
        "Look for drops on {node} and its uplink: `ip -s link`, errors and retransmissions in"
        " `netstat -s`, a full conntrack table, and an MTU below 1,500 bytes.",
        "Until the link is fixed, {patience} prevents most flaps.",
    ),
    check="run `mtr` between {node} and a peer",
    needs_two_views=True,
    is_probed=True,
    is_tunable=True,
)
