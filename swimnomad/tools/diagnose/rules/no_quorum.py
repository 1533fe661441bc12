"""No leader can be elected: too few servers run, or Raft holds their old addresses."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from swimnomad.base.prose import abbreviated, listed, plural
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.facts.record import MemberStatus, NodeFacts, Role
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.consequences import NETWORK_ERRORS, TIMEOUT_MAX
from swimnomad.tools.diagnose.reasoning.events import Leaderless, between, by_writer, has_id
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.leadership import ELECTED, RESIGNED, RETRY_WITHIN
from swimnomad.tools.diagnose.reasoning.planned import QUIET_ENOUGH
from swimnomad.tools.diagnose.reasoning.restarts import stop_before
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import explain_stated
from swimnomad.tools.diagnose.reasoning.wording import fill_template, nodes_text

_COMPARE = (
    "Compare {peers} with the servers that are running. A leader needs a majority of the voters,"
    " reachable on {rpc}."
)
_RESTART = "Start the missing voters if they still have their data. Nothing is lost."
_RECOVER = (
    "Only if a majority is gone for good, stop all servers, back up their data directories, and"
    " give each the same `peers.json`. It must list every server that still has its data, running"
    " or not: one that is omitted may have the newest log. Writes that only unlisted servers had"
    " are lost."
)
_USELESS = (
    "Do not use `force-leave` or `remove-peer`: both need a leader. New servers and"
    " `bootstrap_expect = 1` do not help, and with ACLs a restarted survivor refuses all tokens."
)
_PACE = "In a rolling restart, stop the next server only once the last is a healthy voter again."
_READDRESS = (
    "If the servers have moved, wait two minutes, in which Consul may recover by itself, or give"
    " them their old addresses. Nothing is lost, but a restart alone does not help.",
    "Otherwise stop all servers, back up their data directories, and give each the same"
    " `peers.json` with the ID and current address of every server that still has its data, running"
    " or not. Writes that only unlisted servers had are lost.",
)


def search_old_addresses(case: PoolCase) -> Iterator[Explanation]:
    """Yield an explanation if candidates ask for votes at addresses that no member has."""
    settled = max((event.time for event in case.of_kind(*ELECTED)), default=-math.inf)
    current = {hosts[-1] for hosts in case.logs.members.values() if hosts}
    votes = [
        event
        for event in case.of_kind(MessageKind.RAFT_FAILED)
        if event.time > settled and has_id(event, "raft-vote-failed")
        if case.is_open(event) or case.is_transient(event)
        if has_id(event, *NETWORK_ERRORS) and host_of(event.address) not in current
    ]
    hosts = sorted({host_of(event.address) for event in votes} - {""})
    moved = [host for host in hosts if case.logs.names_at(host)]
    # The logs of a planned restart may show a few such requests too.
    is_over = case.leaderless and not any(period.is_ongoing for period in case.open_periods())
    if len(hosts) < 2 or is_over or any(period.is_local for period in case.open_periods()):
        return
    where = abbreviated(hosts)
    if moved:
        summary = f"No leader is elected: Raft holds the old addresses {where}, but gossip shows"
        summary += " that the servers have moved"
    else:
        summary = f"No leader is elected: the voters that Raft has stored at {where} do not answer"
    advice = [
        fill_template(case, "Compare the addresses in {peers} with those of the servers."),
        _RESTART,
        *_READDRESS,
    ]
    fault = InferredFault(((votes[0].time, None),), addresses=tuple(hosts))
    fit = Fit.CERTAIN if moved else Fit.LIKELY
    yield Explanation("no-quorum", (), fit, summary, votes, fault, advice=advice)


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield an explanation for the periods in which no election could succeed."""
    for explanation in explain_stated(case, "no-quorum", "{node} cannot bootstrap Raft"):
        yield replace(explanation, nodes=(), fault=InferredFault(((explanation.span[0], None),)))
        return
    periods = list(filter(_is_stuck, case.open_periods()))
    events = [event for period in periods for event in period.events]
    if len(events) < 2:
        return
    start, last = periods[0].start, periods[-1]
    fault = InferredFault(((start, None if last.is_ongoing else last.end),))
    is_lasting = any(period.duration >= QUIET_ENOUGH for period in periods)
    fit = Fit.LIKELY if is_lasting and case.servers & set(last.writers) else Fit.PLAUSIBLE
    advice: Sequence[str] = (_COMPARE,)
    alone = [event for event in events if event.kind is MessageKind.NO_PEERS]
    if alone and (elections := between(case.of_kind(*ELECTED), -math.inf, alone[-1].time)):
        summary = (
            f"Raft had a leader before, but is now without peers on"
            f" {nodes_text(case, list(by_writer(alone)))}: the servers have left Raft, or lost"
            " their data"
        )
        events.append(elections[-1])
        advice = RULE.advice
    elif alone and (
        tried := between(case.of_kind(MessageKind.BOOTSTRAP), alone[-1].time, math.inf)
    ):
        summary = (
            "Raft waited until enough servers had joined, and then tried to bootstrap; these lines"
            " do not show the outcome"
        )
        events.append(tried[-1])
        fit = Fit.PLAUSIBLE
    elif alone:
        detail, is_proved = _bootstrap_problem(case)
        summary = f"Raft was not bootstrapped, or its peers have left{detail}"
        fit = Fit.CERTAIN if is_proved and is_lasting else fit
        advice = _bootstrap_advice(case.logs.nodes)
    elif any(period.having(MessageKind.ELECTION_FAILED) for period in periods):
        summary = "Elections fail again and again, so too few voters are running or reachable"
        advice = ()
        if len(lost := set(map(case.peer_of, case.of_kind(MessageKind.RAFT_FAILED)))) == 1:
            fit, advice = Fit.PLAUSIBLE, (_COMPARE,)
            summary = (
                "Elections fail again and again. The logs show failed Raft requests only to"
                f" {lost.pop()}, which may be an old address. With three voters or more, another"
                " voter must be unreachable too, or refuse its vote"
            )
    else:
        summary = "Requests fail because no leader is known; these lines do not show why"
    stop, lines = stop_before(case, periods[0])
    if stop:
        summary += f". {stop}"
        advice = (*(advice or RULE.advice), _PACE)
    requests = between(case.of_kind(MessageKind.RAFT_FAILED), start, last.end + TIMEOUT_MAX)
    votes = [event for event in requests if has_id(event, "raft-vote-failed")]
    texts = [fill_template(case, text) for text in advice]
    yield Explanation("no-quorum", (), fit, summary, events + lines + votes, fault, advice=texts)


def _bootstrap_problem(case: PoolCase) -> tuple[str, bool]:
    """Return a clause on `bootstrap_expect`, if any, and whether too few servers have joined."""
    waiting = case.of_kind(MessageKind.EXPECTING)
    expected = {event.detail for event in waiting if event.detail.isdecimal()}
    count = len({event.subject for event in case.of_kind(MessageKind.SERVER_ADDED)})
    if len(expected) > 1:
        return f": the servers wait for different numbers, {listed(sorted(expected))}", False
    if expected and 0 < count < int(wanted := expected.pop()):
        return f": {plural(count, 'server')} joined, but `bootstrap_expect` is {wanted}", True
    return "", False


def _bootstrap_advice(nodes: Sequence[NodeFacts]) -> list[str]:
    """Return the advice for servers that wait to bootstrap, omitting steps that are done."""
    expected = {node.bootstrap_expect for node in nodes} - {0}
    members = sum(node.role is Role.SERVER and node.status is MemberStatus.ALIVE for node in nodes)
    if len(expected) == 1 and members >= max(expected):
        return ["Enough servers have joined. Check that they reach each other on {rpc}."]
    return [
        "Give every server the same `bootstrap_expect`, and start that many. Do not let one"
        " bootstrap alone: if others have data, it starts a second cluster.",
        "Check that {members} lists all servers. If not, correct {join}.",
    ]


def _is_stuck(period: Leaderless) -> bool:
    """Return whether a period is more than an ordinary election."""
    if period.is_local:
        return False
    is_waiting = period.having(
        MessageKind.NO_LEADER, MessageKind.NO_PEERS, MessageKind.ELECTION_FAILED
    )
    if period.is_ongoing and period.having(*RESIGNED):
        return period.duration >= QUIET_ENOUGH
    is_unseen = not period.elected and not period.having(
        MessageKind.ELECTION, MessageKind.STEPPED_DOWN
    )
    is_long = period.duration > RETRY_WITHIN
    return bool(is_waiting) and (period.is_ongoing or is_unseen or is_long)


RULE = Rule(
    cause="no-quorum",
    order=90,
    searches=((SearchStage.SERVERS, search_old_addresses), (SearchStage.OUTAGES, search)),
    advice=(_COMPARE, _RESTART, _RECOVER, _USELESS),
    check="read the logs of all servers, and {peers}",
)
