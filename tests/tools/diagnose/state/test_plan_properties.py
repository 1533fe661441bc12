"""Properties of the plans for generated clusters.

The checks on data do not use the planner's model. They follow the printed steps on the generated
servers, with the rules of Raft.
"""

import json
import re
from copy import copy
from itertools import combinations

from hypothesis import event, example, given, settings
from hypothesis import strategies as st

from swimnomad.products.catalog import BY_NAME
from swimnomad.tools.diagnose.state.assessment import assess
from swimnomad.tools.diagnose.state.invariants import violations_of
from swimnomad.tools.diagnose.state.model.folding import clusters_in
from swimnomad.tools.diagnose.state.planning.search import plans_for
from swimnomad.tools.diagnose.state.planning.settling import settle
from swimnomad.tools.diagnose.state.problems import problems_in
from tests.tools.diagnose.state.worlds import Server, raft_state, ring_state

EXAMPLES = max(settings().max_examples, 200)
FAULTS = (
    {"process": "stopped"},
    {"process": "stopped"},
    {"process": "hung"},
    {"process": "hung", "has_moved": True},
    {"index": 0},
    {"index": 0, "seat": "none"},
    {"index": 10},
    {"index": 20},
    {"seat": "non-voter"},
    {"seat": "none"},
    {"has_moved": True},
    {"gossips": False},
    {"hears_leader": False},
    {"clone_of": 1, "seat": "none"},
    {"data": "theirs"},
)
COPY_WITHOUT_A_QUORUM = [
    Server(1),
    Server(2, index=0),
    Server(3, seat="none", clone_of=1),
    Server(4, "stopped"),
    Server(5),
]


@st.composite
def raft_worlds(draw):
    """Return a product, its servers, and the number of their leader or None."""
    servers = [Server(number) for number in range(1, draw(st.integers(2, 5)) + 1)]
    faults = st.tuples(st.sampled_from(servers), st.sampled_from(FAULTS))
    for server, fault in draw(st.lists(faults, min_size=1, max_size=4)):
        if server.number != 1 or not ("clone_of" in fault or "seat" in fault):
            vars(server).update(fault)
    for server in servers:  # A stopped copy cannot be told from its original.
        server.clone_of = server.clone_of if server.is_running else None
    voters = [server for server in servers if server.seat == "voter"]
    working = [s for s in voters if s.is_running and s.index and s.hears_leader and not s.has_moved]
    candidates = [server.number for server in working if server.index == 30]
    can_elect = candidates and len(working) > len(voters) // 2
    leader = draw(st.sampled_from([*candidates, None])) if can_elect else None
    return draw(st.sampled_from(["consul", "nomad"])), servers, leader


RING_STATES = st.builds(
    ring_state,
    st.lists(
        st.sampled_from(["running", "running", "killed", "apart", "slow"]), min_size=1, max_size=6
    ),
    st.sampled_from([1, 3]),
)


@settings(max_examples=EXAMPLES, deadline=None)
@given(st.one_of(raft_worlds().map(lambda world: raft_state(*world)), RING_STATES))
def test_every_plan_restores_the_invariants(state):
    for cluster in clusters_in(BY_NAME[state.product], state.readings):
        problems = problems_in(violations_of(cluster))
        for problem in problems:
            others = {key for other in problems if other is not problem for key in other.scope}
            plans = plans_for(problem, problems)
            event(f"{problem.primary.cause}: {'planned' if plans else 'no plan'}")
            for plan in plans:
                _check_restores(plan, problem, others)


def _check_restores(plan, problem, others):
    start = model = plan.moves[0].before
    for move in plan.moves:
        model = settle(move.action.apply(model))
    assert all(model.nodes[node.key].is_up for node in start.running)
    for violation in violations_of(model):
        keys = {node.key for node in violation.scope}
        is_same = type(violation) is type(problem.primary) and keys & problem.scope
        assert not is_same
        # Another finding has the plans for its own nodes, and servers that are gone stay missing.
        assert violation.may_remain or (others and keys <= others | problem.scope)
        assert others or violation.may_remain


@settings(max_examples=EXAMPLES, deadline=None)
@given(raft_worlds())
@example(("nomad", [Server(1, index=20), Server(2, has_moved=True), Server(3, index=0)], None))
@example(("consul", [Server(1), Server(2, seat="non-voter", index=10, clone_of=1)], 1))
@example(("consul", COPY_WITHOUT_A_QUORUM, None))
def test_no_repair_drops_the_newest_log_without_saying_so(world):
    _, servers, leader = world
    assessment = assess(raft_state(*world))
    for repair in (repair for finding in assessment.findings for repair in finding.repairs):
        warned = set(re.findall(r"n\d", repair.risk))
        assert _emptied_without_a_copy(servers, leader, repair) <= warned
        if leader is None:
            assert _outvoted(servers, repair) <= warned


@settings(max_examples=EXAMPLES, deadline=None)
@given(raft_worlds())
def test_only_a_cluster_without_faults_is_healthy(world):
    _, servers, leader = world
    is_sound = leader is not None and len({server.data for server in servers}) == 1
    is_sound &= all(
        server.is_running and server.gossips and server.index and server.seat == "voter"
        for server in servers
    )
    is_sound &= all(server.hears_leader and not server.has_moved for server in servers)
    assert assess(raft_state(*world, expect=len(servers))).is_healthy == is_sound


def _empties(step):
    return bool(re.match(r"mv \S+/raft ", step.command))


def _emptied_without_a_copy(servers, leader, repair):
    """Return the servers that a repair empties, and whose log no other server has."""
    head = servers[leader - 1] if leader else None
    emptied = {step.node for step in repair.steps if _empties(step)}
    kept = [server for server in servers if server.is_running and server.name not in emptied]
    return {
        server.name
        for server in servers
        if server.name in emptied and server.index
        if not any(_has_log_of(other, server, head) for other in kept)
    }


def _has_log_of(other, server, head):
    is_as_new = other.last_index(head) >= server.last_index(head)
    return is_as_new and (other.data == server.data or not server.follows(head))


def _outvoted(servers, repair):
    """Return the servers whose writes the first leader after some of the steps can lack."""
    servers = [copy(server) for server in servers]
    running = {server.name for server in servers if server.is_running}
    voters = [server for server in servers if server.seat == "voter"]
    is_forced = False
    for step in repair.steps:
        if step.action == "write":
            hosts = {peer["address"].partition(":")[0] for peer in json.loads(step.content)}
            voters, is_forced = [server for server in servers if server.host in hosts], True
        elif step.action == "stop":
            running.discard(step.node)
        elif step.action == "start" or step.content.startswith("Resume"):
            running.add(step.node)
        elif _empties(step):
            next(server for server in servers if server.name == step.node).index = 0
        awaits_leader = "list-peers" in step.command
        if step.action not in ("start", "manual") and not awaits_leader:
            continue
        present = [s for s in voters if s.name in running and (is_forced or not s.has_moved)]
        if awaits_leader and not is_forced:
            # A server with a voter's ID can campaign from any address.
            ids = {voter.peer.id for voter in voters if voter not in present}
            present += [s for s in servers if s.name in running and s.id in ids]
        is_complete = not is_forced or len(present) == len(voters)
        if is_complete and len(present) > len(voters) // 2 and _has_data(present):
            return _omitted(servers, present, len(voters) // 2 + 1, is_forced)
    return set()


def _has_data(servers):
    return any(server.index or not server.is_running for server in servers)


def _omitted(servers, present, quorum, is_forced):
    """Return the servers that some quorum can do without. Silent ones may have any log."""
    if not is_forced and all(server.index or not server.is_running for server in present):
        return set()  # Raft's own guarantee applies.

    def has_writes_of(voter, server):
        return voter is server or (
            voter.is_running and server.is_running and voter.index >= server.index
        )

    return {
        server.name
        for server in servers
        if server.index or not server.is_running
        for electors in combinations(present, quorum)
        if _has_data(electors) and not any(has_writes_of(voter, server) for voter in electors)
    }
