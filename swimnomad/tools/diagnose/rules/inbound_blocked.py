"""A node can send but not receive.

It accuses every healthy peer in turn, and they refute each suspicion, which it never hears. Behind
a stateful firewall its own connections still work, so it reaches its accusers over TCP.
"""

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule
from swimnomad.tools.diagnose.reasoning.symptoms import MOST, SEVERAL, Sign, about, targets
from swimnomad.tools.diagnose.reasoning.trouble import Trouble
from swimnomad.tools.diagnose.reasoning.wording import nodes_text


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether traffic to the node is blocked."""
    case, name = trouble.case, trouble.name
    accused = targets(trouble.outbound(Sign.SUSPECT))
    suspicions = trouble.inbound(Sign.SUSPECT)
    if trouble.is_hung or trouble.cannot_send:
        return None
    fault = InferredFault(intervals=trouble.periods)
    reached = trouble.outbound(Sign.TCP_ONLY)
    if len(reached) >= SEVERAL + len(accused):
        if not trouble.inbound(Sign.SUSPECT, Sign.REFUTED):
            return None
        summary = f"{name} reaches its peers over TCP, but they cannot reach it at all"
        fit = Fit.LIKELY if suspicions else Fit.PLAUSIBLE
        return Assessment(fit, f"{summary}, so inbound traffic is blocked", fault)
    # Another incident may have taken the refutations that show that the node receives.
    nearby = case.symptoms_between(trouble.start, trouble.end + case.gap, trouble.node)
    has_refuted = bool(about(nearby, trouble.node, Sign.REFUTED))
    if trouble.heard_accusations and len(trouble.symptoms) > 1:
        return _judge_accusations(trouble, fault, has_refuted=has_refuted)
    if len(accused) > 1:
        # A connection that was accepted shows that the node receives.
        receives = len(trouble.outbound(Sign.UNANSWERED)) >= MOST * len(accused)
        if receives or (suspicions and trouble.has_log_of_accused):
            return None
        if suspicions:
            return Assessment(Fit.POSSIBLE, f"{name} and its peers suspected each other", fault)
        summary = (
            f"{name} got no acks from {nodes_text(case, accused)}, and no other log confirms that"
        )
        if has_refuted:
            summary += "; it also refuted a suspicion, so some inbound traffic does arrive"
            return Assessment(Fit.LIKELY, summary, fault, is_shown=False)
        return Assessment(Fit.LIKELY, f"{summary}, so it probably receives nothing", fault)
    errors = trouble.inbound(Sign.UNREACHABLE)
    syncs = [error for error in errors if error.event.kind is MessageKind.PUSH_PULL_FAILED]
    if len(syncs) >= SEVERAL and not trouble.outages and case.product.packets == "udp":
        summary = f"TCP connections to {name} fail, but no probe does, so TCP may be blocked"
        return Assessment(Fit.PLAUSIBLE, summary, fault)
    if trouble.log is None and trouble.outages:
        return Assessment(Fit.POSSIBLE, f"Peers cannot reach {name}", fault)
    return None


def _judge_accusations(trouble: Trouble, fault: InferredFault, *, has_refuted: bool) -> Assessment:
    """Rate a node that can send, as its peers refute its accusations."""
    heard, is_reached = trouble.heard_accusations, trouble.is_reached_at_times
    victims = nodes_text(trouble.case, targets(trouble.outbound(Sign.SUSPECT)) or targets(heard))
    summary = f"{trouble.name} accused {victims}, which refuted the suspicion; "
    if trouble.log is None and not trouble.stayed_failed:
        summary += "without its log, nothing shows whether packets to it were blocked, lost or late"
        return Assessment(
            Fit.PLAUSIBLE if is_reached else Fit.LIKELY, summary, fault, is_shown=False
        )
    if has_refuted or is_reached:
        summary += "it can send, but inbound traffic was blocked at least for a while"
    else:
        summary += "it can send but receives nothing, so inbound traffic is blocked"
    # A node that keeps refuting does receive.
    if is_reached or len(trouble.inbound(Sign.REFUTED)) > max(MOST * len(heard), 1):
        return Assessment(Fit.PLAUSIBLE, summary, fault)
    # A newcomer's address may be wrong.
    is_clear = len(trouble.inbound(Sign.SUSPECT)) > 1 and not trouble.is_newcomer
    # Only its own log shows that it refuted nothing.
    is_clear &= trouble.log is not None
    fit = Fit.CERTAIN if is_clear else Fit.LIKELY
    return Assessment(fit, summary, fault, is_shown=len(targets(heard)) > 1)


RULE = Rule(
    cause="inbound-blocked",
    order=60,
    judge=judge,
    advice=(
        "Allow inbound {transports} on {port} to {node}: host firewall, security groups, network"
        " policies and published container ports.",
        "If it accuses other nodes, those are healthy; do not restart them.",
    ),
    needs_two_views=True,
    is_probed=True,
    check="connect to {port} of {node} from a peer, and search other logs for refutations from it",
)
