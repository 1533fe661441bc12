"""A step: the slow members of the Lifeguard paper, with random durations."""

from swimnomad import Actions, NodeNames, Seconds, step


@step
def slow_members(
    cluster: Actions, nodes: NodeNames, rounds: int = 10, longest: Seconds = 16.0
) -> None:
    """Hold back all packets of some nodes for a random time, again and again."""
    for _ in range(rounds):
        seconds = round(cluster.random.uniform(0.1, longest), 3)
        cluster.stall(seconds, target=nodes, packets="late")
        cluster.run(seconds + 0.05)
