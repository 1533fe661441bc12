"""A count for each node, which grows for a whole set of nodes at once."""

from swimnomad.scenario.facts.node_set import NodeSet


class Tally:
    """Immutable counts, stored as one set of nodes for each binary digit."""

    __slots__ = ("_digits",)

    def __init__(self, digits: tuple[NodeSet, ...] = ()) -> None:
        self._digits = digits
        """The nodes whose count has each bit set, starting with the lowest bit."""

    def plus(self, nodes: NodeSet) -> Tally:
        """Return the counts with 1 added for each of these nodes."""
        digits, carry = [], nodes
        for digit in self._digits:
            overflow = digit & carry
            digits.append((digit | carry) - overflow)
            carry = overflow
        return Tally((*digits, carry) if carry else tuple(digits))

    def count(self, name: str) -> int:
        """Return the count of one node."""
        return sum(1 << place for place, digit in enumerate(self._digits) if name in digit)

    def groups(self, nodes: NodeSet) -> dict[int, NodeSet]:
        """Divide some nodes by their counts. No group is empty."""
        groups = {0: nodes} if nodes else {}
        for place, digit in enumerate(self._digits):
            groups = {
                count + added: part
                for count, group in groups.items()
                for added, part in ((0, group - digit), (1 << place, group & digit))
                if part
            }
        return groups

    def at_least(self, least: int, nodes: NodeSet) -> NodeSet:
        """Return those of some nodes whose count is `least` or more."""
        for count, group in self.groups(nodes).items():
            if count < least:
                nodes -= group
        return nodes
