"""Explains an outage from the states of a region's voters at one moment."""

from collections.abc import Mapping, Sequence

from swimnomad.base.prose import listed, natural_order, plural, some_names
from swimnomad.features.servers.facts import ELECTION, OutageCause
from swimnomad.features.servers.leadership import Leadership
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.scenario.expect.flap_text import fault_noun
from swimnomad.scenario.facts.faults import LEAVE, NETWORK_LOSS
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.step_context import StepContext

_SLOWING = {word: kind.NOUN for word, kind in STEPS.items() if kind.SLOWS_RAFT}
_SLOWING[NETWORK_LOSS.word] = fault_noun(NETWORK_LOSS.word)
"""The display names of the faults that can delay Raft without stopping it."""
_STATE_OF_LIFE = {"killed": "{was} stopped", "left": "had left", "paused": "{was} paused"}


class VoterStates:
    """The `servers` of one region, with the Raft `views` of those that responded.

    A state is a phrase about a node, in which `{was}` stands for "was" or "were". A healthy node
    has an empty one.
    """

    def __init__(
        self, run: StepContext, servers: Sequence[str], views: Mapping[str, RaftInfo]
    ) -> None:
        self._run, self._facts = run, run.facts
        self._servers = servers
        self._running = [name for name in servers if run.facts.nodes.lives[name] == "running"]
        self._views = {name: view for name, view in views.items() if view.peers}
        self._has_replies = bool(views)
        now = run.backend.now
        self._faults = [fault for fault in run.facts.faults.recent(now) if now < fault.end]

    def election_cause(self) -> OutageCause:
        """Return why the region has no leader, assuming that it has none."""
        if not self._running:
            return OutageCause("no server was running", lost_quorum=True)
        if not self._has_replies:
            return OutageCause("no running server reported its state")
        if not self._views:
            return OutageCause("no running server had a Raft configuration", lost_quorum=True)
        # A server that was removed while it was down still lists itself, but gets no votes.
        accepted = set.intersection(*(set(view.voters) for view in self._views.values()))
        candidates = [name for name in self._views if name in accepted] or list(self._views)
        candidate = max(candidates, key=self._spare_votes)
        if self._spare_votes(candidate) < 0:
            return self._lost_quorum(candidate)
        voters = self._views[candidate].voters
        # A leader that has left is no longer a voter.
        region = self._facts.of(Leadership).regions.get(self._facts.nodes.pool_of(candidate))
        involved = [*region.leaders[-1:], *voters] if region else voters
        states = {self._name_of(one): self._obstacle(one, candidate) for one in involved}
        absent = _describe(states)
        slowed = self._slowed([voter for voter in voters if not states.get(voter)])
        election = f"{ELECTION} while {slowed}" if slowed else ELECTION
        return OutageCause(f"{absent}, and {election}" if absent else election)

    def write_cause(self, leader: str | None, agents: Sequence[str]) -> OutageCause | None:
        """Return why writes through these agents can fail, or None if there is no reason."""
        if leader is not None and self._facts.nodes.lives[leader] == "left":
            return OutageCause(f"the leader {leader} was leaving")
        if leader is None or (self._views.get(leader) and self._spare_votes(leader) < 0):
            cause = self.election_cause()
            # A leader with a frozen disk still sends heartbeats, so there may be no election.
            if leader is None or cause.lost_quorum or not self._obstacle(leader, leader):
                return cause
        if leader not in self._views:
            return OutageCause(f"the leader {leader} did not respond")
        if state := self._obstacle(leader, leader):
            return OutageCause(f"the leader {_describe({leader: state})}")
        # While any agent runs, the requests to the stopped ones count towards no outage.
        nodes = self._facts.nodes
        if any(nodes.lives[name] == "running" for name in agents):
            agents = list(filter(nodes.is_live, agents))
        routes = {name: self._route_obstacle(name, leader) for name in agents}
        slowed = (
            "" if all(routes.values()) else self._slowed([*self._views[leader].voters, *agents])
        )
        text = ", and ".join(filter(None, (_describe(routes), slowed)))
        is_partial = not all(routes.values()) and any(
            self._loses_requests(name, leader) for name in agents if routes[name]
        )
        return OutageCause(text, is_partial=is_partial) if text else None

    def _loses_requests(self, agent: str, leader: str) -> bool:
        """Return whether a fault on an agent makes requests fail that running nodes accepted."""
        is_paused_server = agent in self._servers and self._facts.nodes.lives[agent] == "paused"
        if is_paused_server and self._run.cluster.has_clients:  # They still forward to it.
            return True
        return self._run.lasting.blocks_tcp(agent, leader)

    def _spare_votes(self, candidate: str) -> int:
        voters = self._views[candidate].voters
        available = sum(not self._obstacle(voter, candidate) for voter in voters)
        return available - (len(voters) // 2 + 1)

    def _lost_quorum(self, candidate: str) -> OutageCause:
        voters = self._views[candidate].voters
        states = {self._name_of(voter): self._obstacle(voter, candidate) for voter in voters}
        available = sum(not self._obstacle(voter, candidate) for voter in voters)
        for name in self._running:
            if name not in states:
                states[name] = self._why_no_vote(name, self._views[candidate])
        count = f"only {available}" if available else "none"
        verb = "were" if available > 1 else "was"
        text = f"{count} of {plural(len(voters), 'voter')} {verb} available: {_describe(states)}"
        return OutageCause(text, lost_quorum=True)

    def _name_of(self, voter: str) -> str:
        """Return a voter's node. Raft lists it as `host:port` if no node has that address now."""
        return self._facts.nodes.former_hosts.get(voter.rpartition(":")[0], voter)

    def _obstacle(self, voter: str, candidate: str) -> str:
        """Return the state that keeps a voter from supporting a candidate or leader."""
        name = self._name_of(voter)
        if state := _STATE_OF_LIFE.get(self._facts.nodes.lives.get(name, "killed")):
            return state
        if name != voter:
            return "had a new address that Raft did not know"
        if self._run.lasting.blocks_tcp(name, candidate):
            return f"could not reach {candidate}"
        for fault in self._faults:
            if fault.kind.stops_raft and fault.is_on(name):
                return f"had {fault.kind.noun}"
        return ""

    def _route_obstacle(self, agent: str, leader: str) -> str:
        """Return the state that keeps an agent from forwarding requests to the leader."""
        if agent == leader:
            return ""
        if state := _STATE_OF_LIFE.get(self._facts.nodes.lives[agent]):
            return state
        if self._run.lasting.blocks_tcp(agent, leader):
            return f"could not reach the leader {leader}"
        if self._facts.lists.views[agent].get(leader) != "alive":
            return f"did not list the leader {leader} as alive"
        view = self._views.get(agent)
        if agent in self._servers and (view is None or view.leader != leader):
            return f"did not follow the leader {leader}"
        return ""

    def _why_no_vote(self, name: str, view: RaftInfo) -> str:
        own_view = self._views.get(name)
        if name in view.peers or own_view is None:
            return "had no vote yet"
        has_left = any(one.kind == LEAVE and one.is_on(name) for one in self._facts.faults.all)
        has_cleanup = self._run.settings[name].values["cleanup_dead_servers"]
        if has_cleanup and not has_left and name not in self._facts.nodes.forced_out:
            return "had been removed by Autopilot"
        return "had been removed from Raft"

    def _slowed(self, nodes: Sequence[str]) -> str:
        """Describe the faults that slow some nodes down."""
        states: dict[str, str] = {}
        for fault in self._faults:
            noun = fault.kind.noun or _SLOWING.get(fault.kind.word)
            names = ["the network"] if fault.nodes is None else filter(fault.is_on, nodes)
            if noun and not fault.kind.is_udp_only:  # Raft uses TCP.
                states |= dict.fromkeys(names, f"had {noun}")
        return _describe(states)


def _describe(states: Mapping[str, str]) -> str:
    """Join the states of nodes into a clause, grouping the nodes that have the same one."""
    groups: dict[str, list[str]] = {}
    for name in sorted(states, key=natural_order):
        if states[name]:
            groups.setdefault(states[name], []).append(name)
    clauses = [
        f"{some_names(names)} {state.replace('{was}', 'was' if len(names) == 1 else 'were')}"
        for state, names in groups.items()
    ]
    return listed(clauses) if clauses else ""
