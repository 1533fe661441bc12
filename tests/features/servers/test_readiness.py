"""`start: ready`, and faults that come before the first election."""

import pytest

from swimnomad.errors import OperationError
from swimnomad.features.clients.facts import NomadClients
from swimnomad.protocol.cluster_events import StepDone
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.playing import Player

KILL = "duration: 40s\nsteps: [{after: converged, kill: node-3}]\n"


def run(text):
    return run_scenario(load_text(text), options=NO_JOURNAL)


@pytest.mark.parametrize(
    "cluster",
    [
        "servers: 5",
        "product: consul, servers: 3, clients: 2",
        "product: nomad, servers: 3, clients: 2",
        "regions: {eu: 3, us: 1}, raft: true",
    ],
)
def test_ready_cluster_has_a_leader_voters_and_clients(cluster):
    run = simulated_run(load_text(f"cluster: {{{cluster}, start: ready}}\nduration: 1s"), 1)
    facts, backend = run.facts, run.backend
    backend.complete(run.open())
    assert facts.lists.converged.wrong == 0
    assert facts.of(NomadClients).ready == set(facts.nodes.clients)
    for servers in facts.nodes.groups(facts.nodes.running_servers):
        views = backend.complete(backend.raft_views(servers)).values()
        assert [sorted(view.voters) for view in views] == [servers] * len(servers)
        assert all(view.leader in servers for view in views)


def test_times_of_steps_and_checks_count_from_readiness():
    text = """
        cluster: {product: consul, servers: 3, start: ready}
        steps: [{at: 1s, kill: follower}]
        expect: [{leader: , always: true}, {converged: , at: 500ms}]
    """
    events = []
    run = simulated_run(load_text(text), 1, RunOptions(watched_by=events.append))
    assert run.backend.complete(Player(run).play()).passed
    (kill,) = (event for event in events if isinstance(event, StepDone))
    assert run.origin > 1
    assert kill.time == pytest.approx(run.origin + 1)


def test_result_says_that_a_kill_came_before_the_first_election():
    early = run(KILL + "cluster: {servers: 5, start: converged}")
    assert "No leader was elected" in early.headline
    assert "kill step at 0 s came before the first election" in early.notes[1]
    assert "`start: ready`" in early.notes[1]
    ready = run(KILL + "cluster: {servers: 5, start: ready}\nexpect: [leader]")
    assert ready.passed
    assert "first election" not in " ".join(ready.summary)


def test_leader_that_was_elected_after_a_fault_did_not_remain_the_leader():
    text = "cluster: {servers: 5, start: converged}\nsteps: [kill: {target: node-3, for: 5s}]"
    summary = " ".join(run(text).summary)
    assert "became the first leader" in summary
    assert "remained" not in summary


@pytest.mark.parametrize(
    ("network", "keys"),
    [
        ("latency: 20s", "`network.latency`"),
        ("latency: 5ms, loss: 100%", "`network.latency` and `network.loss`"),
        ("links: [{between: [node-1, node-2], latency: 20s}]", "`network.links`"),
    ],
)
def test_error_of_a_cluster_that_cannot_become_ready_names_the_network_keys(network, keys):
    text = f"cluster: {{nodes: 2, raft: true, start: ready}}\nnetwork: {{{network}}}\nduration: 1s"
    with pytest.raises(
        OperationError, match=rf"not ready after .*: still waiting .* check {keys}$"
    ):
        run(text)
