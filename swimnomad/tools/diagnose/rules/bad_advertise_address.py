"""A node advertises an address that its peers cannot reach.

It joins, because it opens that connection itself, but fails its first probes. Its address is of a
kind that is not routed, or in another network than all others.
"""

from __future__ import annotations

from ipaddress import ip_address, ip_network

from swimnomad.scenario.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.rule import Fit, Judgement, Rule
from swimnomad.tools.diagnose.reasoning.symptoms import (
    PROBE_FAILURES,
    Sign,
)
from swimnomad.tools.diagnose.reasoning.trouble import Trouble

_UNROUTED = {
    "unspecified": ("0.0.0.0/32", "::/128"),
    "loopback": ("127.0.0.0/8", "::1/128"),
    "link-local": ("169.254.0.0/16", "fe80::/10"),
    "container bridge": ("172.17.0.0/16", "10.88.0.0/16"),
    "VirtualBox NAT": ("10.0.2.15/32",),
}


def judge(trouble: Trouble) -> Judgement | None:
    """Rate whether peers probe the node at a wrong address."""
    case, node = trouble.case, trouble.node
    hosts = case.logs.members.get(node, ())
    is_unreachable = trouble.inbound(Sign.SUSPECT, Sign.FAILED, Sign.REFUTED, Sign.REFUSED)
    if not hosts or trouble.unanswered_rate >= 0.5:
        return None
    host = hosts[-1]
    kind = _kind(host)
    others = [own[-1] for name, own in case.logs.members.items() if name != node and own]
    joins = [one for one in case.about(node, MessageKind.JOINED) if host_of(one.address) == host]
    # With a working address, the node would have passed some probes first.
    wait = case.gap + case.interval * len(case.members) / max(len(case.writers), 1)
    is_immediate = bool(joins) and -case.slack <= trouble.start - joins[0].time <= wait
    if joins and joins[0].time < trouble.start - wait and kind != "unspecified":
        return None
    if not is_unreachable and not (kind and trouble.outbound(*PROBE_FAILURES)):
        return None
    is_alive = len(trouble.outages) > 1 or trouble.outbound(*PROBE_FAILURES)
    fault = InferredFault(((trouble.start, None),), addresses=(host,))
    summary = f"{trouble.name} advertises {host}"
    if kind and (
        kind == "unspecified" or 2 * sum(_kind(one) == kind for one in others) < len(others)
    ):
        fit = Fit.CERTAIN if is_immediate or kind == "unspecified" else Fit.LIKELY
        summary += (
            f", {'an' if kind == 'unspecified' else 'a'} {kind} address that peers cannot reach"
        )
        return Judgement(fit, summary, fault, joins[:1])
    summary += ", and probes of that address have failed since it joined"
    if kind and is_immediate and (is_alive or not others):
        return Judgement(Fit.LIKELY, summary, fault, joins[:1])
    networks = {_network(one) for one in others}
    if is_immediate and len(networks) == 1 and _network(host) not in networks:
        return Judgement(
            Fit.LIKELY if is_alive or not trouble.log else Fit.PLAUSIBLE, summary, fault, joins[:1]
        )
    return Judgement(Fit.POSSIBLE, summary, fault, joins[:1]) if is_immediate and is_alive else None


def _kind(host: str) -> str:
    try:
        address = ip_address(host)
    except ValueError:
        return ""
    for kind, networks in _UNROUTED.items():
        if any(address in ip_network(network) for network in networks):
            return kind
    return ""


def _network(host: str) -> list[str] | tuple[str, ...]:
    """Return the first two groups of an address: its /16 in IPv4."""
    return tuple(host.replace(":", ".").split(".")[:2])


RULE = Rule(
    cause="bad-advertise-address",
    order=10,
    judge=judge,
    advice=(
        "On {node}, set {advertise} to an address that every peer can reach. In a container, that"
        " is usually the host's address, with {port} published for UDP and TCP.",
    ),
    check="compare the address of {node} in {members} with the addresses of its host",
)
