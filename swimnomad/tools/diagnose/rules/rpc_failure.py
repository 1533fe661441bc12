"""Gossip reaches a server, but Raft or RPC does not.

The server at fault is the one that the failed requests have in common.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

from swimnomad.base.prose import listed, plural
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.consequences import NETWORK_ERRORS
from swimnomad.tools.diagnose.reasoning.directory import network_of
from swimnomad.tools.diagnose.reasoning.events import bursts, has_id, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.leadership import RETRY_WITHIN
from swimnomad.tools.diagnose.reasoning.planned import QUIET_ENOUGH, SETTLED_WITHIN
from swimnomad.tools.diagnose.reasoning.rejections import OUTSIDERS_MAX
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import MOST, PLENTY, SEVERAL
from swimnomad.tools.diagnose.reasoning.wording import lasting_between, node_text, nodes_text

EXCERPT_LINES = 50
"""Maximum number of lines of an excerpt, which the user probably selected to show the problem."""


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield each node whose Raft or RPC connections fail."""
    errors = case.open(MessageKind.RAFT_FAILED, MessageKind.RPC_FAILED)
    links = [(event, case.peer_of(event)) for event in errors if has_id(event, *NETWORK_ERRORS)]
    links = [(event, server) for event, server in links if server not in ("", event.writer)]
    unnamed = {
        server for event, server in links if server in (event.address, host_of(event.address))
    }

    def count_nodes(ends: set[str]) -> int:
        # Some lines give a name and others an address, and both may mean the same server.
        addresses = ends & unnamed
        located = sum(map(case.directory.has_address, ends))
        return max(len(addresses) + located, len(ends - addresses))

    for _ in range(OUTSIDERS_MAX):
        peers: dict[str, set[str]] = defaultdict(set)
        for event, server in links:
            peers[event.writer].add(server)
            peers[server].add(event.writer)
        if not peers:
            return
        accused = Counter(server for _, server in links)
        node = max(peers, key=lambda name: (count_nodes(peers[name]), accused[name]))
        events = [event for event, server in links if node in (event.writer, server)]
        links = [(event, server) for event, server in links if node not in (event.writer, server)]
        if explanation := _explain(case, node, sorted(peers[node]), events):
            yield explanation


def _explain(
    case: PoolCase, node: str, peers: Sequence[str], events: Sequence[LogEvent]
) -> Explanation | None:
    start, end = events[0].time, last_time(events)
    fault = InferredFault(((start, end),))
    name, inbound = node_text(case, node), [event for event in events if event.writer != node]
    if inbound and not case.explanations and (seeds := _joined_elsewhere(case, inbound[0])):
        summary = (
            f"{nodes_text(case, peers)} joined through {seeds}, but cannot reach"
            f" {host_of(inbound[0].address)}, the address that {name} advertises"
        )
        others = [Alternative("rpc-failure", (node,))]
        return Explanation(
            "bad-advertise-address", [node], Fit.PLAUSIBLE, summary, events, fault, others
        )
    is_lasting = any(_is_lasting(case, burst) for burst in bursts(events, RETRY_WITHIN))
    if not is_lasting and _is_noise(case, events):
        return None
    is_refused = sum(has_id(event, "refused") for event in events) >= MOST * len(events)
    is_watched = bool(inbound) and case.knows_members and not case.about(node, MessageKind.FAILED)
    requests = plural(sum(event.count for event in events), "Raft or RPC request")
    summary = f"{requests} to or from {name} failed{lasting_between(case, start, end)}"
    summary += ", although gossip did not mark it failed" if is_watched else ""
    summary += "; connections were refused, so nothing listens on that port" if is_refused else ""
    others = []
    if not _is_located(case, inbound, start):
        others.append(Alternative("rpc-failure" if inbound else "crash", tuple(peers)))
    if inbound and (is_refused or not is_watched) and node not in case.writers:
        others.append(Alternative("crash", (node,)))
    is_certain = len(case.writers) > 1 and is_lasting
    fit = Fit.PLAUSIBLE if others else Fit.CERTAIN if is_certain else Fit.LIKELY
    return Explanation("rpc-failure", [node], fit, summary, events, fault, others)


def _is_noise(case: PoolCase, events: Sequence[LogEvent]) -> bool:
    """Return whether brief errors are only warnings. A long log has the odd broken connection."""
    is_candidate = all(has_id(event, "raft-vote-failed") for event in events)
    is_few = sum(event.count for event in events) < SEVERAL
    return is_candidate or is_few or bool(case.explanations) or case.logs.lines > EXCERPT_LINES


def _is_located(case: PoolCase, inbound: Sequence[LogEvent], start: float) -> bool:
    """Return whether failed requests show that the fault is at their target, not their sender."""
    # A leader that stays in office reaches a majority, so the fault is not on its side.
    won = {event.writer for event in case.of_kind(MessageKind.LEADER_WON) if event.time <= start}
    lost = {event.writer for event in case.of_kind(MessageKind.LEADER_LOST) if event.time >= start}
    witnesses = {event.writer for event in inbound}
    return len(witnesses) > 1 or bool(witnesses & (won - lost))


def _is_lasting(case: PoolCase, burst: Sequence[LogEvent]) -> bool:
    """Return whether errors are more than one or two connections that broke and were reopened."""
    is_many = sum(event.count for event in burst) >= PLENTY
    is_repeated = is_many or len(bursts(burst, case.slack)) >= SEVERAL
    return is_repeated and last_time(burst) - burst[0].time >= QUIET_ENOUGH


def _joined_elsewhere(case: PoolCase, failure: LogEvent) -> str:
    """Return the writer's join addresses if they are in another network than the failed server.

    Return "" otherwise, or if the writer did not join shortly before the failure.
    """
    for event in case.of_kind(MessageKind.JOINING):
        if event.writer == failure.writer and 0 <= failure.time - event.time <= SETTLED_WITHIN:
            hosts = re.findall(r"\d+(?:\.\d+){3}", event.detail)
            is_elsewhere = network_of(host_of(failure.address)) not in map(network_of, hosts)
            return listed(hosts) if hosts and failure.address and is_elsewhere else ""
    return ""


RULE = Rule(
    cause="rpc-failure",
    order=91,
    searches=((SearchStage.SERVERS, search),),
    advice=(
        "Check that {node} listens on {rpc}, and allow that port to and from it: host firewall,"
        " security groups and network policies.",
        "If connections open and then time out, check the MTU with `ping -M do -s 1472`: large"
        " packets may be dropped while heartbeats and gossip pass.",
        "If the network is fine, look for a slow disk or a busy CPU on {node}.",
    ),
    check="connect to {rpc} of {node} from another server, and the other way round",
)
