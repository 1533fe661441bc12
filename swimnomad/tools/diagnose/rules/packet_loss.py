"""The link of one node loses packets.

Only some probes fail, in both directions and in different ways, and suspicions are soon refuted.
"""

from __future__ import annotations

import math

from swimnomad.scenario.spec.prose import plural
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.rule import Assessment, Fit, Rule
from swimnomad.tools.diagnose.reasoning.symptoms import Sign
from swimnomad.tools.diagnose.reasoning.trouble import Trouble
from swimnomad.tools.diagnose.reasoning.wording import lasting


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether the node's link is lossy."""
    case = trouble.case
    tcp_only, suspicions = trouble.both(Sign.TCP_ONLY), trouble.both(Sign.SUSPECT)
    timeouts, refutations = trouble.both(Sign.PING_TIMEOUT), trouble.both(Sign.REFUTED)
    failures, rate = len(tcp_only) + len(suspicions), trouble.udp_failure_rate
    is_dead = trouble.is_gone and not tcp_only and not trouble.outbound(Sign.SUSPECT)
    if is_dead or not (failures or timeouts or refutations):
        return None
    loss = _loss_for(rate if rate is not None else 0.1)
    fault = InferredFault(intervals=trouble.periods, loss=loss, is_udp_only=not suspicions)
    count = plural(failures or len(timeouts) or len(refutations), "probe")
    summary = (
        f"{count} to or from {trouble.name} failed{lasting(case, trouble.end - trouble.start)}"
        " while others succeeded, so its link loses packets"
    )
    is_partial = rate is not None and rate < 0.7
    # At debug level, the direct pings that indirect ones made up for are logged too.
    is_recovered = len(timeouts) > 1.5 * failures + 2
    is_two_way = trouble.inbound(Sign.TCP_ONLY) or not trouble.inbound(Sign.SUSPECT)
    is_mixed = len(suspicions) > 1 and len(suspicions) >= len(tcp_only) / 10
    # Without TCP pings, loss shows as suspicions in both directions that are refuted at once.
    is_refuted = len(trouble.inbound(Sign.REFUTED)) > 1 and len(trouble.outbound(Sign.REFUTED)) > 1
    # If TCP is lossy too, only some TCP pings connect. A starved node's kernel accepts them all.
    is_patchy = trouble.is_reached_at_times and trouble.unanswered_rate < 0.5
    fit = Fit.POSSIBLE
    if len(tcp_only) > 1 and len(tcp_only) >= len(suspicions) / 4 and is_two_way:
        is_clear = is_recovered or (rate is not None and rate < (0.7 if is_mixed else 0.5))
        if is_clear and failures >= 10 and trouble.stands_out:
            fit = Fit.CERTAIN
        elif is_recovered or ((is_partial or is_mixed) and failures >= 5):
            fit = Fit.LIKELY
        elif is_partial or rate is None:
            fit = Fit.PLAUSIBLE
    elif (
        (is_recovered and not trouble.inbound(Sign.FAILED))
        or (is_partial and is_refuted)
        or (is_patchy and trouble.heard_accusations)
    ):
        fit = Fit.LIKELY
    elif tcp_only and failures < 3:
        fit = Fit.PLAUSIBLE
    return Assessment(fit, summary, fault)


def _loss_for(failure_rate: float) -> float:
    """Return the loss on a node's link at which this fraction of its probes gets no UDP ack.

    The direct ping and each of three indirect pings cross the link twice.
    """
    return round(1 - math.sqrt(1 - min(failure_rate, 0.9) ** 0.25), 2)


RULE = Rule(
    cause="packet-loss",
    order=50,
    judge=judge,
    advice=(
        "Look for drops on {node} and its uplink: `ip -s link`, receive buffer errors in"
        " `netstat -su`, a full conntrack table, and an MTU below 1,500 bytes.",
        "Until the link is fixed, a longer suspicion timeout prevents most flaps.",
    ),
    check="run `mtr --udp` between {node} and a peer",
    is_tunable=True,
)
