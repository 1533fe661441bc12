"""What scenarios can use once this package is installed: a product, a step and a check."""

from swimnomad import Actions, Members, NodeNames, Seconds, check, checks, product, step

ACME = product(
    "acme",
    title="Acme Cache",
    defaults={"probe_interval": 2.0, "suspicion_mult": 3},
    settings=["probe_interval"],
)


@step
def bounce(cluster: Actions, nodes: NodeNames, down: Seconds = 20.0) -> None:
    """Crash the nodes one after the other, as Acme's upgrade does."""
    for node in nodes:
        cluster.kill(node)
        cluster.run(down)
        cluster.restart(node)
        cluster.run(until=checks.converged())


@check
def enough_replicas(members: Members, least: int) -> bool:
    """Every running node lists this many nodes as alive."""
    return all(
        sum(members.status(node, other) == "alive" for other in members.nodes) >= least
        for node in members.running
    )
