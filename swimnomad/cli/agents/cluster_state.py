"""The parts of `swimnomad cluster status` that read the nodes' HTTP APIs."""

from contextlib import suppress
from functools import partial

import click

from swimnomad.base.names import Address
from swimnomad.cli.agents.cluster_targets import resolver_of
from swimnomad.cli.common.client import Answers
from swimnomad.cli.common.failures import OPERATION_FAILED
from swimnomad.cli.common.output import echo_line, echo_table, echo_wrapped, json_text
from swimnomad.clusters.cluster import RunningCluster
from swimnomad.clusters.places.kubernetes import KubernetesPlace
from swimnomad.clusters.state.namespace import PodFacts
from swimnomad.clusters.state.saved import ClusterState
from swimnomad.errors import UsageError
from swimnomad.products.state.views import NodeView
from swimnomad.tools.diagnose.descriptions import unread_text
from swimnomad.tools.diagnose.state.assessment import assess
from swimnomad.tools.diagnose.state.stopping import wait_safe_to_stop

HEADINGS = ("Node", "Role", "State", "HTTP API", "Gossip", "Sees alive")
POD_HEADINGS = ("Pod", "Status", "Restarts", "Last exit", "Address")
_STATES = {"answered": "running", "hung": "hung", "silent": "unreachable", "skipped": "not asked"}
_STOP_VERDICTS = {
    "safe": "It is safe",
    "unsafe": "It is not safe",
    "unknown": "It is unknown whether it is safe",
}


def address_status(cluster: RunningCluster) -> Answers:
    """Show the nodes of a place that reads their HTTP APIs."""
    place, reader = cluster.place, cluster.place.state_reader()
    assert reader is not None
    # Only a second reading shows a follower whose log does not advance.
    readings = cluster.run(partial(reader.watch, lambda readings: len(readings) == 2))
    product, reading = reader.product, readings[-1]
    objects = cluster.run(place.read_objects) if isinstance(place, KubernetesPlace) else None
    assessment = assess(ClusterState(product.name, tuple(readings), objects))
    voters = {name for summary in assessment.clusters for name in summary.voters}
    rows = [_node_json(view, is_voter=view.name in voters) for view in reading.views]
    yield {
        "product": product.name,
        "nodes": rows,
        "leaders": [summary.leader for summary in assessment.clusters if summary.leader],
        "clusters": assessment.clusters,
        "unread": assessment.unread,
        "faults": [],
        **({"context": objects.context, "pods": objects.pods} if objects else {}),
    }
    cells = [["-" if cell is None else str(cell) for cell in row.values()] for row in rows]
    echo_table(HEADINGS, cells)
    click.echo()
    if objects is not None:
        echo_table(POD_HEADINGS, list(map(_pod_cells, objects.pods)))
        click.echo()
    for sentence in (*assessment.overview, *map(unread_text, assessment.unread)):
        echo_wrapped(sentence)
    if assessment.faults:
        echo_wrapped(f"{assessment.faults[0].summary} For a repair, run:")
        echo_line(f"  swimnomad diagnose --attach {place.target}")


def _pod_cells(pod: PodFacts) -> list[str]:
    ended = f"{pod.last_exit.reason} ({pod.last_exit.code})" if pod.last_exit else "-"
    return [pod.name, pod.status, str(pod.restarts), ended, pod.address or "-"]


def _node_json(view: NodeView, *, is_voter: bool) -> dict[str, object]:
    role = "server" if is_voter or view.raft else "member"
    return {
        "name": view.name,
        "role": role if view.known_servers is None else "client",
        "state": _STATES[view.contact],
        "http": view.url,
        "gossip": str(Address(view.host, view.gossip_port)) if view.gossip_port else None,
        "alive_seen": None if view.members is None else len(view.alive),
    }


def check_safe_to_stop(
    cluster: RunningCluster, node: str, wait: float, link_check: str | None, *, as_json: bool
) -> None:
    """Say whether a node can be stopped, and exit with status 1 unless that was proved."""
    if (reader := cluster.place.state_reader()) is None:
        raise UsageError(f"--safe-to-stop needs an HTTP API, which {cluster.place.title} lacks")
    if not cluster.place.reads_views:
        cluster.run(cluster.place.connect)
    with suppress(UsageError):  # It may also be an IP address, or a name that only the API knows.
        if not node.endswith(".global"):
            node = resolver_of(cluster).node(node)
    safety = cluster.run(partial(wait_safe_to_stop, reader, node, wait, link_check))
    is_safe = safety.verdict == "safe"
    if as_json:
        answer = {"node": node, "verdict": safety.verdict, "safe": is_safe, "reason": safety.reason}
        missing = {"unread": safety.unread, "unchecked": safety.unchecked, "decide": safety.decide}
        click.echo(json_text({**answer, **missing}))
    else:
        echo_wrapped(f"{_STOP_VERDICTS[safety.verdict]} to stop {node}: {safety.reason}.")
        for unread in () if is_safe else safety.unread:
            echo_wrapped(unread_text(unread))
        if safety.decide:
            echo_wrapped(f"To decide: {' '.join(safety.decide)}")
    if not is_safe:
        raise click.exceptions.Exit(OPERATION_FAILED)
