"""Lists the combinations of hypotheses under which a problem is planned."""

import dataclasses
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Key, Layer, Node, Process, keys_of
from swimnomad.tools.diagnose.state.planning.hypotheses import (
    GONE,
    KEEP_DATA,
    NEW_CLUSTER,
    PAUSED,
    STOPPED,
    Hypothesis,
)
from swimnomad.tools.diagnose.state.planning.obstacles import obstacles_for
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import OBSTACLES, Unsolved
from swimnomad.tools.diagnose.state.problems import Problem

SEPARATE_MAX = 3
"""Maximum number of silent servers that get separate assumptions. More are treated as one group."""


class Assumption(NamedTuple):
    """A hypothesis about some nodes."""

    hypothesis: Hypothesis
    keys: tuple[Key, ...]

    def applied_to(self, cluster: Cluster) -> Cluster:
        """Return a model in which it is true."""
        return self.hypothesis.assume(cluster, cluster.select(self.keys))


Question = Sequence[Assumption | None]
"""Alternative assumptions, of which exactly one is true. An entry of None assumes nothing."""


class Case(NamedTuple):
    """A model in which one side's data has been chosen to be kept, with the remaining questions."""

    cluster: Cluster
    assumption: Assumption | None
    questions: list[Question]


def cases_of(problem: Problem, others: Sequence[Problem]) -> Iterator[Case]:
    """Yield the cases of a problem. The nodes of the other problems stay as broken as they are."""
    observed = relevant_part(problem.primary.cluster, problem.scope)
    for assumption in _data_question(observed):
        cluster = assumption.applied_to(observed) if assumption else observed
        cluster = dataclasses.replace(cluster, witnesses=cluster.find_witnesses())
        scope = [
            node for node in cluster.select(sorted(problem.scope)) if node.side == cluster.kept
        ]
        questions = [
            *_fates(scope, keys_of(problem.primary.vacated)),
            *_other_processes(cluster, scope),
        ]
        questions += _copies(cluster, problem.scope)
        for layer in Layer:
            own, foreign = _obstacles(cluster, layer, _owned(problem, others, layer))
            questions += own
            for unsolved in foreign:
                cluster = unsolved.applied_to(cluster)
        yield Case(cluster, assumption, questions)


def relevant_part(cluster: Cluster, scope: frozenset[Key] = frozenset()) -> Cluster:
    """Return the model without its history, and without the members that nothing depends on."""
    nodes = {
        key: node
        for key, node in cluster.nodes.items()
        if key in scope or node.view.url or node.raft_address or node.entries
    }
    for node in (node for node in cluster.running if node.sees):
        sees = {key: status for key, status in (node.sees or {}).items() if key in nodes}
        nodes[node.key] = replace(node, sees=sees)
    return dataclasses.replace(cluster, nodes=nodes, terms=())


def _data_question(cluster: Cluster) -> Question:
    if len(cluster.sides) > 1:
        return [Assumption(KEEP_DATA, keys_of(nodes)) for nodes in cluster.sides.values()]
    if cluster.live_servers and not cluster.sides:
        return [None, Assumption(NEW_CLUSTER, ())]
    return [None]


def _fates(scope: Sequence[Node], vacated: tuple[Key, ...]) -> Iterator[Question]:
    if vacated:
        yield [Assumption(GONE, vacated)]
    silent = [node for node in scope if node.process is Process.SILENT and node.key not in vacated]
    servers = [node for node in silent if node.is_server]
    groups = [[node] for node in servers] if len(servers) <= SEPARATE_MAX else [servers]
    groups.append([node for node in silent if not node.is_server])
    for keys in map(keys_of, filter(None, groups)):
        yield [Assumption(STOPPED, keys), Assumption(GONE, keys)]


def _other_processes(cluster: Cluster, scope: Sequence[Node]) -> Iterator[Question]:
    if hung := [node for node in scope if node.process is Process.HUNG]:
        yield [Assumption(PAUSED, keys_of(hung))]
    # Gossip lists a server as alive for up to a minute after its crash.
    unread = [node for node in scope if node.is_up and node.view.contact == "silent"]
    if unread and cluster.peers and cluster.leader is None:
        yield [Assumption(STOPPED, keys_of(unread)), None]


def _copies(cluster: Cluster, scope: frozenset[Key]) -> Iterator[Question]:
    for pair in (pair for pair in cluster.clones if scope.issuperset(keys_of(pair))):
        candidates = [node for node in pair if node.process is Process.RUNNING]
        # An empty server next to one with data can only be the copy.
        candidates = [node for node in candidates if node.is_empty] or candidates
        yield [Assumption(OBSTACLES["copy"], (node.key,)) for node in reversed(candidates)]


def _owned(problem: Problem, others: Sequence[Problem], layer: Layer) -> frozenset[Key]:
    """Return the nodes whose obstacles in a layer belong to a problem."""
    taken = (other.scope for other in others if other.primary.layer is layer)
    return problem.scope if problem.primary.layer is layer else problem.scope.difference(*taken)


def _obstacles(
    cluster: Cluster, layer: Layer, owned: frozenset[Key]
) -> tuple[list[Question], list[Assumption]]:
    """Return the questions and the fixed assumptions about the obstacles in one layer.

    Each node in `owned` gets a question about which obstacle it has. Any other node with an
    obstacle is assumed to stay broken, because it belongs to another problem.
    """
    clones = {node.key for pair in cluster.clones for node in pair}
    groups: dict[tuple[Hypothesis, ...], list[Key]] = {}
    foreign = []
    for node in (node for node in cluster.nodes.values() if node.is_up):
        if node.side != cluster.kept or not (options := obstacles_for(cluster, node, layer)):
            continue
        if node.key not in owned:
            foreign.append(Assumption(Unsolved(layer), (node.key,)))
        elif node.key not in clones:  # Their shared ID explains all their symptoms.
            groups.setdefault(options, []).append(node.key)
    questions: list[Question] = [
        [Assumption(option, tuple(keys)) for option in options] for options, keys in groups.items()
    ]
    return questions, foreign
