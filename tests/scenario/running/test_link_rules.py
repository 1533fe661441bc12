"""The faults that a link rule installs affect each packet that it covers exactly once."""

from itertools import combinations, permutations, product

import pytest

from swimnomad.base.faults import LinkFault
from swimnomad.scenario.steps.base.links import LinkRule

NODES = ("a", "b", "c")
GROUPS = [group for size in (1, 2, 3) for group in combinations(NODES, size)]


def times_applied(faults, sender, receiver):
    ends = [(sender, "out", receiver), (receiver, "in", sender)]
    found = [(faults.get((node, way)), other) for node, way, other in ends]
    return sum(bool(fault) and (not fault.hosts or other in fault.hosts) for fault, other in found)


@pytest.mark.parametrize("direction", ["in", "out", "both"])
def test_each_covered_packet_gets_the_fault_once(direction):
    for targets, peers in product(GROUPS, [*GROUPS, None]):
        rule = LinkRule(LinkFault(loss=0.5), targets, peers or NODES, direction, with_all=not peers)
        faults = rule.faults(str, NODES)
        for sender, receiver in permutations(NODES, 2):
            is_sent = direction != "in" and sender in targets and receiver in rule.peers
            is_received = direction != "out" and receiver in targets and sender in rule.peers
            expected = is_sent or is_received
            assert times_applied(faults, sender, receiver) == expected, (rule, sender, receiver)
