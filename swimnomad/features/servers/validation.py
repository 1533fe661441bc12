"""Validation of the servers, and of the steps that would form a further Raft cluster or merge two.

`raft_clusters.py` gives the reasons, and decides the cases that depend on the run.
"""

from collections import Counter

from swimnomad.features.servers.raft_clusters import merge_text, second_cluster_text
from swimnomad.protocol.raft.config import SERVERS_MAX
from swimnomad.scenario.spec.capabilities import capabilities, runs_raft
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import matching
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Rules, Survey
from swimnomad.scenario.steps.boots import RestartStep, StartStep
from swimnomad.scenario.steps.nodes import JoinStep
from swimnomad.scenario.steps.rollout import RolloutStep


class ServerRules(Rules):
    """Each region needs servers, but not too many."""

    def cluster_problems(self) -> Problems:
        if not (cluster := self.cluster).raft:
            return
        key, product = (
            "cluster.raft" if cluster.servers == () else "cluster.servers",
            cluster.definition,
        )
        places, regions = cluster.node_places, cluster.node_regions
        if isinstance(cluster.servers, int):
            most = min(cluster.sizes.values())
            if not 1 <= cluster.servers <= most:
                text = f"expected 1 to {most} of the nodes, got {cluster.servers}"
                yield Problem(key, f"{text}; servers count as nodes")
        else:
            for target in cluster.servers:
                if not matching(target, places, dict(places)):
                    yield Problem(
                        key, f"{target!r} matches no node; expected a number, names or globs"
                    )
        counts = Counter(regions[name] for name in cluster.server_names)
        for region in cluster.sizes:
            if counts[region] > SERVERS_MAX:
                text = f"supports up to {SERVERS_MAX} servers per region, got {counts[region]}"
                hint = (
                    "; use `servers` to make only some nodes servers"
                    if cluster.servers == ()
                    else ""
                )
                yield Problem(key, f"{text} in {region}{hint}")
            elif not counts[region]:
                yield Problem(key, f"{region} has no server")
        if cluster.has_clients and not product.clients_gossip:
            yield Problem(key, no_clients(product.title))

    def pool_problems(self) -> Problems:
        """Yield errors for programs that cannot be clients, on real agents."""
        cluster, programs, on = self.cluster, self.survey.programs, self.on
        if cluster.has_clients and not capabilities(on).is_simulated:
            for program in programs:
                if program.definition and not program.definition.clients_gossip:
                    yield Problem("cluster.servers", no_clients(program.title))
                elif "clients" not in program.features:
                    text = f"clients of {program.title} are not supported on {on}"
                    yield Problem("cluster.servers", f"{text}; use sim, or hosts with Consul")

    def step_problems(self, args: StepTraits, key: str) -> Problems:
        cluster = self.cluster
        if (
            isinstance(args, RolloutStep)
            and cluster.raft
            and (len(cluster.sizes) > 1 or cluster.labels)
        ):
            yield Problem(key, "not supported with Raft in several regions or labelled clusters")


class RaftClusterRules(Rules):
    """Follows the steps of a scenario in file order."""

    def __init__(self, survey: Survey) -> None:
        super().__init__(survey)
        self._alone: frozenset[str] = frozenset()
        """The nodes that have just started with `join: false`, and so know no initial node."""
        self._has_relabelled = False

    def step_problems(self, args: StepTraits, key: str) -> Problems:
        if not runs_raft(self.cluster, self.on):
            return
        if isinstance(args, StartStep):
            if not (args.join or args.copy_of):
                self._alone |= set(args.target)
                return
            yield from self._start(args, key)
        elif isinstance(args, JoinStep):
            yield from self._join(args, key)
        elif isinstance(args, RestartStep) and args.label is not None:
            yield from self._relabel(args, args.label, f"{key}.label")
            self._has_relabelled = True
        self._alone = frozenset()

    def _join(self, args: JoinStep, key: str) -> Problems:
        survey = self.survey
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
        cluster, servers = self.survey.cluster, self.survey.places.servers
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
        cluster, regions = self.survey.cluster, self.survey.names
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
            if (nodes := self.survey.matching((target,))) and nodes <= foreign:
                server = min(nodes)
                yield Problem(key, merge_text(server, with_label[regions[server]]))
                return


def no_clients(title: str) -> str:
    """Return the error for clients in a pool that has only servers."""
    return (
        f"the clients of {title} do not gossip, so they cannot be among the nodes; "
        "give only the servers as nodes, and the number of clients in `clients`"
    )
