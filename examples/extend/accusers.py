"""A check: a false positive stays confined to a few peers."""

from swimnomad import Fraction, Members, check


@check
def few_accusers(members: Members, fraction: Fraction) -> tuple[bool, str]:
    """At most this fraction of the peers list a running node as failed."""
    running = members.running
    counts = {node: len(members.peers_by_status(node).get("failed", ())) for node in running}
    wrong = [node for node in running if counts[node] > fraction * (len(running) - 1)]
    return not wrong, ", ".join(f"{counts[node]} peers list {node} as failed" for node in wrong)
