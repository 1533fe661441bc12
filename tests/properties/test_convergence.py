"""Random clusters under random faults keep every invariant, and converge once the faults end.

`make test` runs a few small examples. `make test-properties` selects the Hypothesis profile `deep`,
which runs hundreds with up to 30 nodes. `make fuzz` runs fewer of those per round.
"""

from itertools import permutations

import pytest
import yaml
from hypothesis import given, note, settings
from hypothesis import strategies as st

from swimnomad.protocol.serf.events import Status
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.running.playing import Player
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.world import World
from tests.properties.random_scenarios import DELAY_MAX, scenarios

DEEP_NODES_MAX = 30
# --hypothesis-verbosity adds a suffix to the profile name.
PROFILE = settings.get_current_profile_name().partition("-")[0]
EXAMPLES, NODES_MAX = {
    "deep": (settings().max_examples, DEEP_NODES_MAX),
    "fuzz": (30, DEEP_NODES_MAX),
}.get(PROFILE, (6, 8))
BROADCAST_TIMEOUT = "timed out waiting for the broadcast to get out"
"""The error of `force-leave` and `tags` if gossip is slow. Real Serf returns an error then too."""
seeds = st.integers(1, 1000)


def stale_tags(cluster):
    """Yield the live members whose tags are incorrect on any running node."""
    hosts = cluster.world.hosts
    nodes = [cluster.core(name).serf for name in hosts if hosts[name].is_running]
    for observer, subject in permutations(nodes, 2):
        member = observer.members.get(subject.name)
        if member and member.status is Status.ALIVE and member.tags != subject.local_member.tags:
            yield f"{observer.name} has outdated tags for {subject.name}"


def check_convergence(text, seed):
    """Inject the faults, wait for members and tags to converge, and return the result."""
    run = simulated_run(load_text(text), seed, RunOptions(has_journal=False, has_invariants=True))
    backend = run.backend
    result = backend.complete(Player(run).play())
    failed = [f"{check.name}: {check.measured}" for check in result.checks if not check.passed]
    unexpected = [text for text in failed if not text.endswith(BROADCAST_TIMEOUT)]
    assert not unexpected, unexpected[0]

    cluster, invariants = backend.cluster, backend.invariants
    world = cluster.world
    deadline = world.now + invariants.time_to_agreement
    # Let delayed packets take effect before checking the member lists.
    world.run_for(DELAY_MAX)
    while wrong := [*invariants.disagreements(), *stale_tags(cluster)]:
        assert world.now < deadline, f"no convergence: {wrong[0]}"
        world.run_for(2.0)
    assert not invariants.violations, invariants.violations[0]
    return result


@settings(max_examples=EXAMPLES)
@given(scenarios(NODES_MAX), seeds)
def test_clusters_converge_after_random_faults(document, seed):
    text = yaml.safe_dump(document, sort_keys=False, default_flow_style=None)
    note(f"# To reproduce: swimnomad run FILE --seed {seed}\n{text}")
    check_convergence(text, seed)


def test_accusation_that_push_pulls_relay_after_a_partition_is_no_violation():
    text = """
        cluster:
          zones:
            az-a: [node-1, node-4, node-7]
            az-b: [node-2, node-5, node-8]
            az-c: [node-3, node-6, node-9]
          profile: lan
          start: converged
          overrides:
            {retransmit_mult: 1, gossip_nodes: 1, gossip_interval: 500ms, packet_bytes_max: 512,
             buddy: false, indirect_checks: 1, probe_timeout: 100ms, awareness_max_multiplier: 4,
             suspicion_mult: 6, suspicion_max_timeout_mult: 3}
        steps:
          - {after: 20s, partition: {side: az-a, for: 60s}}
          - {after: 5s, partition: {side: az-a, for: 8s, every: 28s, times: 3}}
          - {after: 0.1s, pause: {target: node-1, for: 0.5s}}
          - {after: 0.1s, pause: {target: node-4, for: 0.5s}}
          - {after: 64.8s, event: faults-ended}
        expect: [{invariants: null, always: true}]
    """
    # node-3 marks node-9 failed 126 s after the last partition, and the grace period is 117 s.
    check_convergence(text, seed=1)


@pytest.mark.parametrize("seed", [6, 7])
def test_peer_that_missed_an_address_change_has_time_to_drop_the_former_address(seed):
    text = """
        cluster:
          nodes: 20
          profile: local
          start: converged
          overrides:
            {probe_interval: 2s, suspicion_max_timeout_mult: 1, gossip_to_the_dead_time: 5s,
             reconnect_interval: 2s, push_pull_interval: 5s}
        steps:
          - {after: 5s, block: {target: node-3, for: 80s}}
          - {after: 1s, kill: node-5}
          - {after: 70s, restart: {target: node-5, address: new}}
        expect: [{invariants: null, always: true}]
        duration: 200s
    """
    # A probe pass takes 38 s, and node-3 needs more than one to drop node-5's former address.
    check_convergence(text, seed)


def test_cluster_converges_after_a_force_leave_whose_broadcast_timed_out():
    text = """
        cluster:
          nodes: 10
          profile: local
          start: converged
          overrides: {gossip_nodes: 1, gossip_interval: 2s, probe_interval: 5s, retransmit_mult: 4}
        exact-timing: true
        steps:
          - {after: 1s, force-leave: {target: node-4, by: node-1}}
          - {after: 1s, kill: node-1}
        expect: [{invariants: null, always: true}]
    """
    result = check_convergence(text, seed=1)
    assert [check.name for check in result.checks if not check.passed] == ["step 1 (force-leave)"]
    assert result.cluster_seconds >= 7


def test_old_tags_at_a_reused_incarnation_are_corrected_by_any_push_pull():
    cluster = SimCluster(World(1))
    cluster.build_converged({"global": DEEP_NODES_MAX}, "lan")
    stale = cluster.core("node-1").serf
    entry = stale.swim.table.edit(stale.swim.table.get("node-2.global"))
    meta, entry.meta = entry.meta, entry.meta.replace(b"4647", b"4000")
    cluster.world.run_for(2 * stale.swim.config.push_pull_interval + 5)
    entry = stale.swim.table.get("node-2.global")
    assert (entry.incarnation, entry.meta) == (2, meta)
