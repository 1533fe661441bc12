"""What a client inside a cluster meets on its way to a node."""

from swimnomad.base.faults import LinkFault
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.links import tcp_link

_CLIENT = "(client)"
"""The name of a client in a zone or region. No node can have it."""

Faults = tuple[LinkFault, ...]


def tcp_path(run: Run[Backend], origin: str, node: str) -> tuple[Faults, Faults]:
    """Return the faults on the way from a node, zone or region to a node, and on the way back.

    A client in a zone is like a node that has just started there: a rule applies to it if the rule
    names that zone or all nodes, but not if it names single nodes.
    """
    if origin == node:
        return (), ()
    rules, places, client = run.lasting.rules(), run.facts.nodes.places, origin
    if origin not in places:
        client, with_client = _CLIENT, places.copy()
        with_client[client] = origin
        rules = [rule.admitting(client, "", with_client) for rule in rules]

    def of_rules(sender: str, receiver: str) -> Faults:
        matching = (rule for rule in rules if rule.affects(sender, receiver))
        return tuple(fault for rule in matching for fault in (rule.fault, rule.tcp_fault) if fault)

    network = run.scenario.network
    return (
        (tcp_link(network, places, origin, node), *of_rules(client, node)),
        (tcp_link(network, places, node, origin), *of_rules(node, client)),
    )
