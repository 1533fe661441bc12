"""No leader can be elected: too few servers run, or Raft holds their old addresses."""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace

from swimnomad.base.prose import abbreviated, listed, plural
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.consequences import NETWORK_ERRORS
from swimnomad.tools.diagnose.reasoning.events import Leaderless, has_id
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.leadership import ELECTED, RETRY_WITHIN
from swimnomad.tools.diagnose.reasoning.planned import QUIET_ENOUGH
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import explain_stated
from swimnomad.tools.diagnose.reasoning.wording import fill_template

_COMPARE = (
    "Compare {peers} with the servers that are running. A leader needs a majority of the voters,"
    " reachable on {rpc}."
)
_RECOVER = (
    "If a majority of the voters cannot come back at their stored addresses, stop the servers and"
    " recover the peer set with `peers.json`. Back up the data directories first."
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
        _RECOVER,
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
    waiting = case.of_kind(MessageKind.EXPECTING)
    expected = {event.detail for event in waiting if event.detail.isdecimal()}
    count = len({event.subject for event in case.of_kind(MessageKind.SERVER_ADDED)})
    advice: list[str] = []
    if any(period.having(MessageKind.NO_PEERS) for period in periods):
        summary = "Raft was not bootstrapped, or its peers have left"
        if len(expected) > 1:
            summary += f": the servers wait for different numbers, {listed(sorted(expected))}"
        elif expected and 0 < count < int(wanted := expected.pop()):
            summary += f": {plural(count, 'server')} joined, but `bootstrap_expect` is {wanted}"
            fit = Fit.CERTAIN if is_lasting else fit
        advice = [
            "Give every server the same `bootstrap_expect`, and start that many.",
            fill_template(case, "Check that {members} lists all servers. If not, correct {join}."),
        ]
    elif any(period.having(MessageKind.ELECTION_FAILED) for period in periods):
        summary = "Elections fail again and again, so too few voters are running or reachable"
        if len(lost := set(map(case.peer_of, case.of_kind(MessageKind.RAFT_FAILED)))) == 1:
            fit, advice = Fit.PLAUSIBLE, [fill_template(case, _COMPARE)]
            summary = (
                f"Elections fail again and again. Only {lost.pop()} is unreachable, which does not"
                " explain that if there are three voters or more. It may also be an old address"
            )
    else:
        summary = "Requests fail because no leader is known; these lines do not show why"
        advice = [fill_template(case, _COMPARE)]
    yield Explanation("no-quorum", (), fit, summary, events, fault, advice=advice)


def _is_stuck(period: Leaderless) -> bool:
    """Return whether a period is more than an ordinary election."""
    if period.is_local:
        return False
    is_waiting = period.having(
        MessageKind.NO_LEADER, MessageKind.NO_PEERS, MessageKind.ELECTION_FAILED
    )
    if period.is_ongoing and period.having(MessageKind.STEPPED_DOWN, MessageKind.LEADER_LOST):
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
    advice=(_COMPARE, _RECOVER),
    check="read the logs of all servers, and {peers}",
)
