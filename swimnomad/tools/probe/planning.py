"""Decide which addresses may be contacted, and which links are tested. There is no I/O here."""

import ipaddress
import random
from collections.abc import Sequence
from itertools import combinations, product
from operator import attrgetter
from typing import Final

from swimnomad.base.names import Address
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.tools.probe.request import ProbeRequest
from swimnomad.tools.probe.survey import (
    ClusterSurvey,
    ListEntry,
    Pair,
    SurveyedNode,
    components,
    link_of,
    members_on,
)

ALL_PAIRS_MAX: Final = 20
"""The largest cluster in which every link is tested."""
_PEERS: Final = 4
"""Further peers that test a member whose link failed, or that does not answer us."""


def why_forbidden(address: Address, *, allows_loopback: bool) -> str:
    """Return the kind of address if it must never be contacted, or else an empty string."""
    try:
        ip = ipaddress.ip_address(address.host)
    except ValueError:
        return "invalid"
    ip = getattr(ip, "ipv4_mapped", None) or ip
    kinds = {
        "unspecified": ip.is_unspecified or (ip.version == 4 and ip.packed[0] == 0),
        "link-local": ip.is_link_local,
        "multicast": ip.is_multicast,
        "broadcast": str(ip) == "255.255.255.255",
        "loopback": ip.is_loopback and not allows_loopback,
        "invalid": not address.port,
    }
    return next((kind for kind, applies in kinds.items() if applies), "")


def _listed_members(survey: ClusterSurvey) -> dict[str, SurveyedNode]:
    """Merge the lists of the given addresses. A name's first address and newest entry win."""
    listed: dict[str, SurveyedNode] = {}
    for seed in survey.seeds:
        for name, entry in seed.view.items():
            if name not in listed:
                node = survey.members.get(name)
                if node is None or node.address != entry.address:
                    node = _seed_of(survey, name, entry) or SurveyedNode(entry.address)
                if node.address != entry.address:
                    continue
                node.entry, listed[name] = entry, node
            node = listed[name]
            if node.address == entry.address:
                node.name = name
                node.entry = max(node.entry or entry, entry, key=attrgetter("incarnation", "state"))
                node.listed_by.add(seed.address)
    return listed


def update_members(survey: ClusterSurvey, request: ProbeRequest) -> None:
    """Take the members from the lists of the given addresses, and from no other list."""
    listed = _listed_members(survey)
    if not listed:  # No given address answers at the moment.
        return
    for node in survey.members.values():
        if node.name not in listed and not node.given:
            node.excluded = node.excluded or "no longer listed"
    survey.members |= listed
    taken = {node.address for node in listed.values() if node.entry and node.entry.is_live}
    given = {seed.address for seed in survey.seeds}
    for name, node in listed.items():
        assert node.entry is not None
        is_succeeded = not node.entry.is_live and node.address in taken
        if node.entry.state == NodeState.LEFT or is_succeeded:
            del survey.members[name]
        elif node.address not in given:
            _restrict(node, request)


def _seed_of(survey: ClusterSurvey, name: str, entry: ListEntry) -> SurveyedNode | None:
    """Return the given address of a member, unless its list shows that another node has it."""
    for seed in survey.seeds:
        listed = seed.view.get(name) if seed.view else entry
        if seed.address == entry.address and not seed.name and listed and listed.is_live:
            return seed
    return None


def _restrict(node: SurveyedNode, request: ProbeRequest) -> None:
    is_local = any(ipaddress.ip_address(seed.host).is_loopback for seed in node.listed_by)
    kind = why_forbidden(node.address, allows_loopback=is_local)
    node.is_forbidden, node.excluded = bool(kind), kind
    if kind:
        return
    ip = ipaddress.ip_address(node.address.host)
    if not request.peers:
        node.excluded = "--no-peers"
    elif request.only and not any(ip in network for network in request.only):
        node.excluded = "outside --only"


def first_pairs(survey: ClusterSurvey, rng: random.Random) -> list[Pair]:
    """Return all pairs of a small cluster, or else a connected sample that covers every member."""
    nodes = _testable(survey)
    if len(nodes) <= ALL_PAIRS_MAX:
        return _allowed(survey, list(combinations(nodes, 2)))
    pairs: list[tuple[SurveyedNode, SurveyedNode]] = []
    for seed in {min(node.listed_by) for node in nodes}:
        group = [node for node in nodes if min(node.listed_by) == seed]
        ring = [node for node in group if survey.answers(node)]
        rng.shuffle(ring)
        for index, node in enumerate(ring):
            pairs += [(ring[(index - step) % len(ring)], node) for step in (1, 2)]
        for node in group:
            if not survey.answers(node):
                pairs += [(peer, node) for peer in rng.sample(ring, min(_PEERS, len(ring)))]
    return _allowed(survey, pairs)


def follow_up_pairs(survey: ClusterSurvey, rng: random.Random) -> list[Pair]:
    """Return untested pairs that tell a broken link from a broken node or a partition."""
    states = survey.link_states()
    broken = sorted(members_on(states, working=False))
    nodes = {node.name: node for node in _testable(survey) if survey.answers(node)}
    groups = components(nodes, [pair for pair, works in states.items() if works])
    pairs = [(group[0], large[0]) for group in groups for large in groups[:_PEERS]]
    if len(broken) <= ALL_PAIRS_MAX:
        others = rng.sample(list(nodes), min(_PEERS, len(nodes)))
        pairs += [*combinations(broken, 2), *product(broken, others)]
    known = [(nodes[pair[0]], nodes[pair[1]]) for pair in pairs if set(pair) <= nodes.keys()]
    tested = set(map(link_of, survey.links))
    return [pair for pair in _allowed(survey, known) if pair not in tested]


def _testable(survey: ClusterSurvey) -> list[SurveyedNode]:
    return [node for node in survey.members.values() if not (node.excluded or node.is_replaced)]


def _allowed(
    survey: ClusterSurvey, pairs: Sequence[tuple[SurveyedNode, SurveyedNode]]
) -> list[Pair]:
    """Return the distinct sorted pairs of members that are in one list, if one of them answers.

    A ping carries gossip, so a ping between two clusters could merge them.
    """
    return sorted(
        {
            link_of((node.name, other.name))
            for node, other in pairs
            if node is not other and node.listed_by & other.listed_by
            if survey.answers(node) or survey.answers(other)
        }
    )
