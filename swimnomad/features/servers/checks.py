"""Raft checks for the leader, the peer set and the history of client operations."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import ClassVar

from msgspec.structs import replace

from swimnomad.base.prose import listed, plural, some_names
from swimnomad.features.servers.access import RaftAccess, leading
from swimnomad.features.servers.facts import RaftStates
from swimnomad.features.servers.history import (
    ANSWER_TIME,
    KEPT,
    AccessOutcome,
    DataLossFound,
    History,
    KeyAccess,
    TokenAnswer,
    TokenRequest,
)
from swimnomad.features.servers.leadership import LEADER_CHANGES, Leadership
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.protocol.serf.bounds import ConvergenceBound
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.steps.base.backend import ability
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import (
    Judgement,
    Scene,
    TargetNodes,
    grouped,
    named,
    some,
)
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey
lazy from swimnomad.features.servers.bounds import election_bound, peers_bound
lazy from swimnomad.features.servers.linearizability import (
    HistoryStatus,
    judge_registers,
    take_census,
)

LOOK_INTERVAL = 0.1
RECONCILE_TIME = 0.1
"""Seconds in which a new leader makes its first changes of peers, which may remove itself."""
_SILENT = "no leader (no answer)"
_NO_LEADER = ""
"""Placeholder for when no server reports a leader in the group. It matches no response."""


class LeaderCheck(CheckKind, tag="leader"):
    """The running servers (`seen-by`) of each region agree on one of themselves as the leader.

    With `none: true`, none of them knows a leader. `seen-by` is often `not of` a partition step.
    """

    NEEDS: ClassVar = RaftAccess
    KIND: ClassVar = "state"
    READS: ClassVar = ("raft",)
    HAS_HISTORY: ClassVar[bool] = True
    STEADY_TIME: ClassVar[float] = RECONCILE_TIME
    NEEDS_RAFT: ClassVar[bool] = True
    AWAITS_ELECTION: ClassVar[bool] = True
    by: Targets = ("*",)
    none: bool = False

    def time_needed(self, cluster: ScenarioCluster, bound: ConvergenceBound) -> float:
        """Return the maximum duration of an election."""
        return election_bound(cluster.agent_values["raft_multiplier"])

    def reaction_time(self, cluster: ScenarioCluster, bound: ConvergenceBound) -> float:
        """Return the election bound: Raft notices a fault long before gossip does."""
        return self.time_needed(cluster, bound)

    @property
    def expects_health(self) -> bool:
        """Whether the check expects a leader."""
        return not self.none

    def expected(self) -> str:
        """Describe which servers must report a leader, or no leader."""
        what = "no leader is reported by" if self.none else "the same leader is reported by"
        return f"{what} {self._servers()}"

    def _servers(self) -> str:
        facts = self.scene.facts
        if self.by == ("*",) or facts.nodes.places.servers.issuperset(facts.nodes.lives):
            return named(self.by, facts, "all servers")
        servers = [name for name in facts.nodes.lives if name in facts.nodes.places.servers]
        return named([name for name in servers if name in self._by] or self.by, facts)

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._by = TargetNodes(self.by, scene.facts)
        self._leaders: list[str] = []
        self._wrong: list[tuple[str, str, str]] = []
        """The servers that report a different leader, as input for `grouped`."""
        self._majorities: set[str | None] = set()
        """Every leader that most servers have followed; None for a time without one."""
        self._late: list[str] = []
        """The servers that were the last to follow the leader."""

    def judge(self) -> Judgement:
        facts = self.scene.facts
        self._asked = asked = [name for name in facts.nodes.running_servers if name in self._by]
        self._leaders, self._wrong = [], []
        for servers in facts.nodes.groups(asked):
            self._look(servers, facts.of(RaftStates).views)
        if not (self.none or facts.nodes.running_servers):
            return Judgement(False, len(facts.nodes.places.servers))
        return Judgement(bool(asked) and not self._wrong, len(asked))

    def _look(self, servers: Sequence[str], views: Mapping[str, RaftInfo]) -> None:
        """Evaluate the servers of one region."""
        names = {name: views[name].leader if name in views else _SILENT for name in servers}
        if self.none:
            leader = None
        else:
            # Take the majority's choice as the leader, provided that it is one of these servers.
            claims = Counter(one for one in names.values() if one in servers)
            leader = claims.most_common(1)[0][0] if claims else _NO_LEADER
        wrong = {name: one for name, one in names.items() if one != leader}
        peers = views[leader].peers if leader is not None and leader in views else ()
        for name, followed in wrong.items():
            is_outside = leader in peers and name not in peers
            detail = f" (not a Raft peer of {leader})" if is_outside else ""
            life = self.scene.facts.nodes.lives.get(followed or "", "running")
            if life != "running":
                detail = f" ({life}){detail}"
            self._wrong.append((name, followed or "no leader", detail))
        self._majorities.add(leader if 2 * len(wrong) < len(servers) else None)
        self._late = list(wrong) or self._late
        if not wrong and leader is not None:
            self._leaders.append(leader)

    def measured(self) -> str:
        """Return the leader, or the servers that disagree."""
        if self._wrong or not self._asked:
            wrong = grouped(self._wrong, "{} follows {}{}", "{} follow {}{}")
            return wrong or "no server was available to query"
        if self._late and self._leaders and self._majorities == {self._leaders[0]}:
            late = some_names(self._late)
            return f"{self._leaders[0]} remained the leader, and {late} followed it"
        what = (
            f"agreed on {listed(self._leaders)} as the leader"
            if self._leaders
            else "knew no leader"
        )
        return f"{self._servers()} {what}"


class LeaderChangesCheck(CheckKind, tag="leader-changes"):
    """At most `max` elections are won after each region's first, including re-elections."""

    NEEDS: ClassVar = RaftAccess
    KIND: ClassVar = "count"
    READS: ClassVar = ("raft",)
    SHORT: ClassVar[str] = "max"
    NEEDS_RAFT: ClassVar[bool] = True
    max: int = 0

    def expected(self) -> str:
        return f"at most {plural(self.max, 'leader change')}" if self.max else "no leader change"

    def judge(self) -> Judgement:
        leadership = self.scene.facts.of(Leadership)
        self._count = leadership.changes - self.scene.before.of_features[LEADER_CHANGES]
        return Judgement(self._count <= self.max, len(leadership.regions), count=self._count)

    def without_data(self) -> str:
        return "no leader was ever elected; let a majority of the servers run for longer"

    def measured(self) -> str:
        return plural(self._count, "leader change")


class PeersCheck(CheckKind, tag="peers"):
    """On every running server, the Raft peers are exactly the running servers of its region.

    The same applies to the members that it lists as alive. A paused server may be in either list.
    As in Nomad, without `cleanup` a dead server remains a peer until it is forced out.
    """

    NEEDS: ClassVar = RaftAccess
    KIND: ClassVar = "state"
    READS: ClassVar = ("raft", "server-views")
    HAS_HISTORY: ClassVar[bool] = True
    STEADY_TIME: ClassVar[float] = RECONCILE_TIME
    WAIT_INTERVAL: ClassVar[float] = 1.0
    NEEDS_TWO: ClassVar[bool] = True
    NEEDS_RAFT: ClassVar[bool] = True
    HAS_BOUND: ClassVar[bool] = True
    RECOVERS: ClassVar[bool] = True
    EXPECTED: ClassVar[str] = "the Raft peers and the live members are exactly the running servers"

    def time_needed(self, cluster: ScenarioCluster, bound: ConvergenceBound) -> float:
        """Return the convergence bound plus the time that the leader takes to react."""
        return peers_bound(bound, cluster.agent_values["raft_multiplier"])

    def judge(self) -> Judgement:
        nodes = self.scene.facts.nodes
        holds = bool(nodes.running_servers) and not any(self._wrong())
        return Judgement(holds, len(nodes.places.servers))

    def sees_removals(self, *, has_passed: bool) -> bool:
        """Return whether the check has failed, since a leader removes a server that is reaped."""
        return not has_passed

    def _wrong(self) -> Iterator[tuple[str, str, str]]:
        """Yield the wrong entries of each server, as input for `grouped`."""
        facts = self.scene.facts
        paused = {name for name, life in facts.nodes.lives.items() if life == "paused"}
        for servers in facts.nodes.groups(facts.nodes.running_servers):
            for name in servers:
                for text in self._differences(
                    name, facts.of(RaftStates).views.get(name), set(servers), paused
                ):
                    yield name, "", text

    def _differences(
        self, name: str, view: RaftInfo | None, servers: AbstractSet[str], paused: AbstractSet[str]
    ) -> Iterator[str]:
        """Yield the missing and unexpected entries in a server's peer and member lists."""
        if view is None:
            yield "no answer"
            return
        facts = self.scene.facts
        region = facts.nodes.regions.get(name)
        seen = facts.lists.views.get(name, {})
        near = (one for one in facts.nodes.places.servers if facts.nodes.regions.get(one) == region)
        alive = {one for one in near if seen.get(one) == "alive"}
        for what, names in (("Raft peers", set(view.peers)), ("live members", alive | {name})):
            if missing := sorted(servers - names):
                yield f"missing {what}: {some(missing)}"
            if extra := sorted(names - servers - paused):
                yield f"unexpected {what}: {some(extra)}"

    def measured(self) -> str:
        """Describe the first few differences, if there are any."""
        if not self.scene.facts.nodes.running_servers:
            return "no server was available to query"
        return grouped(self._wrong(), "on {}, {}{}") or "the Raft peers matched the running servers"


class WritesCheck(CheckKind):
    """Base class for checks on the complete history of client operations."""

    IS_SAMPLED: ClassVar[bool] = True
    IS_SAFETY: ClassVar[bool] = True
    NEEDS_RAFT: ClassVar[bool] = True

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        """Require a `write` step, and a single time at which to check its history."""
        if expectation.always or expectation.within is not None:
            text = "checks the whole history; use `at`, or omit the timing to check at the end"
            yield Problem(key, text)
        if not any(step.WRITES for step in reversed(survey.steps.values())):
            yield Problem(f"{key}.{expectation.word}", "requires a `write` step")

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._found = ""

    def may_need_time(self) -> bool:
        return False

    def without_data(self) -> str:
        return "no client request succeeded; run the `write` step while there is a leader"

    def measured(self) -> str:
        return self._found


class LinearizableCheck(WritesCheck, tag="linearizable"):
    """The clients' reads and writes of each token are linearizable."""

    IS_FINAL: ClassVar[bool] = True
    EXPECTED: ClassVar[str] = "all client operations are linearizable"

    def judge(self) -> Judgement:
        accesses = self.scene.facts.of(History).registers
        judgement = judge_registers(accesses)
        done = [access.key for access in accesses if access.outcome is AccessOutcome.DONE]
        count, keys = len(done), len(set(done))
        if judgement.status is HistoryStatus.LINEARIZABLE:
            self._found = f"{plural(count, 'operation')} on {plural(keys, 'key')} are linearizable"
        elif judgement.counterexamples:
            self._found = str(judgement.counterexamples[0])
        else:
            self._found = f"the history of {some(judgement.undecided)} is too complex to check"
            self._found += "; lower the `rate` or the `clients` of the `write` step"
            return Judgement(False, count, is_unknown=True)
        holds = judgement.status is HistoryStatus.LINEARIZABLE
        return Judgement(holds, count, finding=None if holds else DataLossFound)


class NoLostWritesCheck(WritesCheck, tag="no-lost-writes"):
    """Every acknowledged write is stored exactly once, and no failed write is stored."""

    NEEDS: ClassVar = RaftAccess
    EXPECTED: ClassVar[str] = (
        "every acknowledged write is stored once, and no failed write is stored"
    )

    async def sample(self) -> None:
        self._asked_at = self.scene.backend.now
        self._answer = await self._all_tokens()

    def judge(self) -> Judgement:
        """Compare the acknowledged writes with the leader's list of tokens."""
        answer = self._answer
        # The list need not have a write that was acknowledged after it was requested.
        writes = [
            replace(write, outcome=AccessOutcome.UNKNOWN)
            if write.outcome is AccessOutcome.DONE and (write.returned or 0.0) > self._asked_at
            else write
            for write in self.scene.facts.of(History).kept
        ]
        examined = sum(access.outcome is AccessOutcome.DONE for access in writes)
        if answer.outcome is not AccessOutcome.DONE:
            self._found = f"cannot read the tokens: {answer.why}; end the faults first"
            return Judgement(False, examined, is_unknown=True)
        names = [name for name in answer.names if name.startswith(KEPT)]
        census = take_census(writes, names)
        wrong = {"lost": census.lost, "doubled": census.doubled, "refused": census.ghosts}
        found = [f"{what}: {some([*map(str, them)])}" for what, them in wrong.items() if them]
        self._found = f"{'; '.join(found) or 'no lost writes'} ({_fates(writes)})"
        return Judgement(not found, examined, finding=DataLossFound if found else None)

    async def _all_tokens(self) -> TokenAnswer:
        backend = self.scene.backend
        # The run may have ended with a leader's death: the others need time for an election.
        limit = backend.now + election_bound(self.scene.cluster.agent_values["raft_multiplier"])
        while (leader := await leading(backend, self.scene.facts.nodes.running_servers)) is None:
            if backend.now >= limit:
                return TokenAnswer(AccessOutcome.NOT_DONE, why="there is no leader")
            await backend.wait_until(backend.now + LOOK_INTERVAL)
        answers: list[TokenAnswer] = []
        ability(backend, RaftAccess).ask(leader, TokenRequest("list"), answers.append)
        limit = backend.now + 2 * ANSWER_TIME
        while not answers and backend.now < limit:
            await backend.wait_until(backend.now + LOOK_INTERVAL)
        return answers[0] if answers else TokenAnswer(AccessOutcome.UNKNOWN, why="no answer")


def _fates(writes: Sequence[KeyAccess]) -> str:
    counts = Counter(access.outcome for access in writes)
    ok, failed, unknown = (counts[outcome] for outcome in AccessOutcome)
    return f"{ok} ok, {failed} failed, {unknown} indeterminate"
