"""The groups into which partitions and labels divide the running nodes."""

from itertools import chain

from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.node_set import NodeSet


def sides_of(facts: Facts) -> list[NodeSet] | None:
    """Return the groups of running nodes that reach each other.

    Return None if the cuts form no such groups: a node still reaches both sides, or a cut has
    several nodes on both of its sides.
    """
    nodes, cuts = facts.nodes, facts.faults.active_cuts()
    if not cuts and not nodes.labels:
        return [running] if (running := nodes.with_life("running")) else []
    # The faults treat all nodes of a class alike, so only one node per class is compared.
    classes: dict[object, list[str]] = {}
    for name in nodes.running:
        ends = tuple(name in group for cut in cuts for group in cut.links or ())
        classes.setdefault((nodes.labels.get(name, ""), ends), []).append(name)
    by_first = {names[0]: names for names in classes.values()}

    def is_linked(one: str, other: str) -> bool:
        is_cut = one != other and any(cut.separates(one, other) for cut in cuts)
        return not (is_cut or nodes.is_apart(one, other))

    if not all(is_linked(names[0], names[-1]) for names in classes.values()):
        return None
    reached = {one: tuple(other for other in by_first if is_linked(one, other)) for one in by_first}
    if any(reached[other] != firsts for firsts in reached.values() for other in firsts):
        return None
    sides = dict.fromkeys(reached.values())
    return [nodes.numbering.set_of(chain(*map(by_first.__getitem__, firsts))) for firsts in sides]


def most_undetected(facts: Facts) -> tuple[int, int]:
    """Return the size of the smallest side, and how many unreachable members it lists as alive."""
    running = facts.nodes.with_life("running")
    side = min(sides_of(facts) or [running], key=len)
    if not side:
        return 0, 0
    observer, status = side[0], facts.lists.tables.status
    unreachable = chain(facts.faults.of_process.keys() & facts.nodes.lives, running - side)
    return len(side), sum(status(observer, name) == "alive" for name in unreachable)
