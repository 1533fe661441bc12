"""Finds the steps that are certain to form a further Raft cluster, or to merge two.

`steps/raft_clusters.py` gives the reasons, and decides the cases that depend on the run.
"""

from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.steps.base.step import StepKind
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.scenario.steps.boots import RestartStep, StartStep
from swimnomad.scenario.steps.nodes import JoinStep
from swimnomad.scenario.steps.raft_clusters import merge_text, second_cluster_text


class RaftClusterRules:
    """Follows the steps of a scenario in file order."""

    def __init__(self, survey: Survey) -> None:
        self._survey = survey
        self._alone: set[str] = set()
        """The nodes that have just started with `join: false`, and so know no initial node."""
        self._has_relabelled = False

    def problems(self, args: StepKind, key: str) -> Problems:
        """Yield the errors of the next step. The survey must know the nodes that it starts."""
        if isinstance(args, StartStep):
            if not (args.join or args.copy_of):
                self._alone.update(args.target)
                return
            yield from self._start(args, key)
        elif isinstance(args, JoinStep):
            yield from self._join(args, key)
        elif isinstance(args, RestartStep) and args.label is not None:
            yield from self._relabel(args, args.label, f"{key}.label")
            self._has_relabelled = True
        self._alone.clear()

    def _join(self, args: JoinStep, key: str) -> Problems:
        survey = self._survey
        if not (self._alone and args.to):
            return
        # A random pick or a Raft role matches no node here, and may select any.
        selections = [survey.matching((target,)) for target in (*args.target, *args.to)]
        nodes = set().union(*selections)
        servers = nodes & survey.places.servers
        if all(selections) and nodes <= self._alone and servers:
            yield Problem(key, second_cluster_text(servers))

    def _start(self, args: StartStep, key: str) -> Problems:
        """Yield an error for servers that join each other under a label that had no server."""
        cluster, servers = self._survey.cluster, self._survey.places.servers
        if not cluster.labels or args.copy_of or self._has_relabelled:
            return
        known = {cluster.label_of(name) for name in cluster.server_names}
        for label in dict.fromkeys(map(cluster.label_of, args.target)):
            if label not in known:
                group = [name for name in servers if cluster.label_of(name) == label]
                if len(group) > 1:
                    yield Problem(key, second_cluster_text(group))

    def _relabel(self, args: RestartStep, label: str, key: str) -> Problems:
        if self._has_relabelled or not args.keeps_log:
            return
        cluster, regions = self._survey.cluster, self._survey.names
        with_label = {
            regions[name]: name
            for name in reversed(cluster.server_names)
            if cluster.label_of(name) == label
        }
        foreign = {
            name
            for name in cluster.server_names
            if regions[name] in with_label and cluster.label_of(name) != label
        }
        for target in args.target:
            # A glob may select only some of its matches, so all of them must be such servers.
            if (nodes := self._survey.matching((target,))) and nodes <= foreign:
                server = min(nodes)
                yield Problem(key, merge_text(server, with_label[regions[server]]))
                return
