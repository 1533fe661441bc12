"""A node cannot join: the name does not resolve, nothing answers, or the port is the wrong one.

A node that is in contact with its cluster also retries seeds that are down. That is no failed join.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from math import inf

from swimnomad.base.prose import abbreviated
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.model import DEPARTURES, FAILED_PROBES, LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import BY_TIME, between, by_writer, has_id, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.planned import QUIET_ENOUGH, contacts, lone_joins
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import SEVERAL
from swimnomad.tools.diagnose.reasoning.wording import fill_template, lasting, nodes_text

_OF_MEMBERS = (*FAILED_PROBES, *DEPARTURES, MessageKind.REFUTED, MessageKind.RECONNECT)
"""Messages that only a node with peers writes."""
_PROBE = "On that node, `swimnomad probe --config FILE` tests each step of the join."
_REASONS = {
    "itself": (
        "the only address that answered was its own, so it joined only itself and stopped retrying",
        "Join it to a running member, or restart it. Remove its own address from {join}, so that it"
        " keeps trying until a peer answers.",
    ),
    "dns": (
        "{seeds} could not be resolved",
        "Check the name in {join}, and that the DNS server answers. On Kubernetes, the name needs a"
        " headless Service with `publishNotReadyAddresses: true`, or no pod is listed until one is"
        " ready.",
    ),
    "port": ("the port in {seeds} is for {purpose}, not for gossip", "In {join}, use {port}."),
    "refused": (
        "{seeds} refused the connection, so nothing listens there",
        "Check {join}, and that an agent runs there and listens on that address and {port}.",
    ),
    "timeout": (
        "{seeds} did not answer, so the port is filtered or the host is down",
        "Check {join}, and allow {transports} on {port} in firewalls and network policies.",
    ),
    "no-route": (
        "there is no route to {seeds}, or a firewall rejects the connection",
        "Check {join} for addresses that no longer exist, and allow {transports} on {port}.",
    ),
    "closed": (
        "{seeds} closed the connection without a reply",
        "The log of that node says why. Compare gossip keys, labels and TLS settings, and check"
        " that no proxy is in between.",
    ),
    "weaviate-raft-join": (
        "no Raft peer accepted it, which is normal only until the voters have elected a leader",
        "Check that the nodes in `RAFT_JOIN` run, and reach each other on {rpc}.",
    ),
    "": ("these lines do not say why", "Check {join}, and read the lines around these."),
}
"""The summary and advice for each error of the catalog, the most specific first."""


def _failed_joins(case: PoolCase) -> list[LogEvent]:
    """Return the failed attempts in order. dskit's fast join counts only if it was fatal."""
    fast = (line for line in case.open(MessageKind.OTHER) if has_id(line, "dskit-fast-join-failed"))
    fatal = (line for lines in by_writer(fast).values() if lines[-1].is_fatal for line in lines)
    # The first node of a cluster also joins only itself, and its peers join it later.
    in_contact = contacts(case)
    alone = (
        line
        for line in lone_joins(case)
        if _expects_peers(case, line.writer) and case.logs.end - line.time >= QUIET_ENOUGH
        if not between(in_contact[line.writer], line.time, inf)
    )
    return sorted([*case.open(MessageKind.JOIN_FAILED), *fatal, *alone], key=BY_TIME)


def _expects_peers(case: PoolCase, node: str) -> bool:
    """Return whether a node has had a peer or has several join addresses, unlike a single node."""
    joins = (line for line in case.of_kind(MessageKind.JOINED) if line.writer != line.subject)
    attempts = (line for line in case.of_kind(MessageKind.JOINING) if line.writer == node)
    has_seeds = any(re.search("[ ,]", attempt.detail) for attempt in attempts)
    return has_seeds or any(node in (join.writer, join.subject) for join in joins)


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the nodes that failed to join, grouped by the reason."""
    breaking = (incident for incident in case.explanations if incident.breaks_connections)
    blamed = {node for incident in breaking for node in incident.nodes}
    in_contact, gossiping = contacts(case), by_writer(case.of_kind(*_OF_MEMBERS))
    groups: dict[tuple[str, bool], list[LogEvent]] = defaultdict(list)
    for writer, attempts in by_writer(_failed_joins(case)).items():
        start = attempts[0].time - case.uptime(attempts[0])
        contact = next((line.time for line in in_contact[writer] if line.time >= start), inf)
        failures = [attempt for attempt in attempts if attempt.time < contact]
        reasons = {_reason(case, event) for event in failures}
        is_member = between(gossiping[writer], start, attempts[-1].time)
        if failures and writer not in blamed and (not is_member or "dns" in reasons):
            groups[next(key for key in _REASONS if key in reasons), contact == inf] += failures
    for (reason, is_lasting), events in groups.items():
        yield _explanation(case, reason, sorted(events, key=BY_TIME), is_lasting)


def _purpose(case: PoolCase, event: LogEvent) -> str:
    """Return what the port of a seed serves, if that is not gossip."""
    if has_id(event, "http-reply"):
        return "HTTP"
    ports = case.product.hints.other_ports.items()
    return next((purpose for port, purpose in ports if _seed(event).endswith(f":{port}")), "")


def _seed(event: LogEvent) -> str:
    """Return the address that was tried. Old releases give its port only in the error."""
    with_port = re.search(rf"{re.escape(event.address)}:\d+", event.text) if event.address else None
    return with_port[0] if with_port else event.address


def _reason(case: PoolCase, event: LogEvent) -> str:
    if event.kind is MessageKind.JOIN_OK:
        return "itself"
    if has_id(event, "resolve-failed"):
        return "dns"
    error = event.error.id if event.error else ""
    if _purpose(case, event) and error != "dns":
        return "port"
    return error if error in _REASONS else ""


def _explanation(
    case: PoolCase, reason: str, events: Sequence[LogEvent], is_lasting: bool
) -> Explanation:
    matching = [event for event in events if _reason(case, event) == reason]
    seeds = abbreviated(sorted(set(map(_seed, matching)) - {""}) or ["the seed"], SEVERAL)
    writers = list(by_writer(events))
    text, advice = _REASONS[reason]
    seconds = last_time(events) - events[0].time
    summary = (
        f"{nodes_text(case, writers)} could not join{lasting(case, seconds, is_minimum=is_lasting)}"
    )
    summary += ": " if is_lasting else ", but did so later: "
    summary += text.format(seeds=seeds, purpose=_purpose(case, matching[0]))
    # One refusal is normal while a cluster starts, but these two faults do not end by themselves.
    is_repeated = seconds >= QUIET_ENOUGH or reason in ("port", "itself")
    fit = Fit.CERTAIN if is_repeated and is_lasting else Fit.LIKELY
    if not reason:
        fit = Fit.PLAUSIBLE
    fault = InferredFault(((events[0].time, None if is_lasting else events[-1].time),))
    nodes = [] if len(writers) >= len(case.writers) else writers
    steps = [fill_template(case, advice), _PROBE]
    return Explanation("join-failed", nodes, fit, summary, events, fault, advice=steps)


RULE = Rule(
    cause="join-failed",
    order=9,
    searches=((SearchStage.MESSAGES, search),),
    advice=("Check {join}.",),
    may_merge=True,
    check="see whether {members} lists other nodes by now",
)
