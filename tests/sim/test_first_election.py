"""A region has one first election, and an emptied server cannot take part in a second."""

from __future__ import annotations

import msgspec
import pytest

from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.protocol.raft.elections import FIRST_ELECTION
from swimnomad.protocol.raft.events import VoteFailed
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import NO_JOURNAL, run_scenario
from swimnomad.sim.servers.settings import RaftSettings
from tests.sim.server_regions import Region

BEFORE_THE_ELECTION = 0.5
"""A time at which servers have bootstrapped, and no election timeout has passed."""
NO_CLEANUP = AutopilotConfig(cleanup_dead_servers=False)


def bootstrapped(region):
    return [one.name for one in region.running() if one.node.log.last_index == 1]


def region_before_its_election(size, bootstraps, **options):
    """Return a region in which exactly this many servers have written the first configuration."""
    for seed in range(100):
        region = Region(size, seed, **options)
        region.run(BEFORE_THE_ELECTION)
        if len(bootstrapped(region)) == bootstraps:
            return region
    raise AssertionError(f"no seed lets {bootstraps} of {size} servers bootstrap")


def split(region, side):
    region.world.heal()
    region.world.partition(side, [name for name in region.cluster.specs if name not in side])


def add_voters(region, leader, names):
    for name in names:
        spec = msgspec.structs.replace(region.cluster.specs[leader.name], name=name)
        region.cluster.start(spec, [leader.name])
    wanted = len(leader.node.configuration.voters) + len(names)
    region.run_until(lambda: len(leader.node.configuration.voters) == wanted, 60)


def second_election(protocol, loss, is_restarted, sabotage=None):
    """Leave two of five servers without the log, add two voters, and empty a third server."""
    settings = RaftSettings(protocol=protocol, autopilot=NO_CLEANUP)
    region = region_before_its_election(5, 2, settings=settings, sabotage=sabotage)
    candidate = bootstrapped(region)[0]
    empty = next(name for name in region.names if name not in bootstrapped(region))
    split(region, [candidate, empty])
    leader = region.leader()
    region.run(5)
    add_voters(region, leader, ["extra-1", "extra-2"])
    split(region, [candidate, empty])
    region.written("acknowledged")
    emptied = next(name for name in region.names if name not in (candidate, empty, leader.name))
    region.cluster.kill(emptied)
    region.cluster.servers.disk(emptied).wipe()
    split(region, [candidate, empty, emptied])
    region.restart(emptied, same_data=loss == "log")
    if is_restarted:
        region.cluster.kill(candidate)
        region.restart(candidate)
    region.run(30)
    return region, region.server(candidate)


@pytest.mark.parametrize("is_restarted", [False, True], ids=["cut off", "restarted"])
@pytest.mark.parametrize("loss", ["disk", "log"])
@pytest.mark.parametrize("protocol", [2, 3])
def test_emptied_server_does_not_elect_a_candidate_without_the_log(protocol, loss, is_restarted):
    region, candidate = second_election(protocol, loss, is_restarted)
    assert candidate.node.log.last_index == 1
    assert not region.violations
    assert not any(one.risks_data for one in region.cluster.servers.excesses)


@pytest.mark.parametrize("is_restarted", [False, True], ids=["cut off", "restarted"])
def test_same_faults_elect_a_second_leader_without_the_rule(is_restarted):
    region, _ = second_election(2, "disk", is_restarted, RaftNode.trust_any_first_election)
    assert region.violations


@pytest.mark.parametrize("protocol", [2, 3])
def test_one_bootstrapped_server_and_an_empty_one_elect_a_leader(protocol):
    region = region_before_its_election(3, 1, settings=RaftSettings(protocol=protocol))
    region.cluster.kill(next(name for name in region.names if name not in bootstrapped(region)))
    region.written("first")


def test_first_leader_can_be_replaced_before_it_commits():
    region = region_before_its_election(3, 1)
    first = region.server(bootstrapped(region)[0])
    others = [one for one in region.running() if one is not first]
    region.run_until(lambda: all(one.node.log.last_index > 1 for one in others))
    assert not any(one.node.commit_index for one in others)
    region.cluster.kill(first.name)
    region.written("first")


def test_restarted_candidates_wait_for_all_votes_and_say_so():
    region = region_before_its_election(3, 3)
    for name in region.names:
        region.cluster.kill(name)
    region.restart("node-1")
    region.restart("node-2")
    region.run(20)
    assert region.find_leader() is None
    events = (event for _, _, event in region.events)
    assert FIRST_ELECTION in [event.reason for event in events if isinstance(event, VoteFailed)]
    region.restart("node-3")
    region.written("first")


@pytest.mark.slow
def test_losing_all_voters_of_an_outdated_configuration_is_reported_as_beyond_the_promise():
    scenario = load_text("""
    cluster: {nodes: 3, raft: true, start: ready, cleanup: true}
    steps:
      - partition: node-3
      - {after: 30s, start: [extra-1, extra-2, extra-3]}
      - {after: 30s, heal: }
      - partition: [node-1, node-2, node-3]
      - restart: {target: [node-1, node-2], data: empty}
    duration: 90s
    expect: [{invariants: , always: true}]
    """)
    (check,) = run_scenario(scenario, 1, NO_JOURNAL).checks
    assert "all other voters that node-3 knew had lost their logs" in check.measured
