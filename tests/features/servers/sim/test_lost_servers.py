"""A server that has lost its data is a new server, and no server erases a write that it holds."""

import msgspec
import pytest

from swimnomad.features.servers.sim.recovery import recovery_problem
from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.state.commands import encode_command
from swimnomad.protocol.raft.eligibility import NOT_ADMITTED, GuardedEligibility
from swimnomad.protocol.raft.events import VoteFailed
from swimnomad.sim.host_faults import set_clock_rate
from tests.features.servers.sim.server_regions import Region, refusal, write_of
from tests.tools.explore import undone_fixes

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


def second_election(protocol, loss, is_restarted):
    """Leave two of five servers without the log, add two voters, and empty a third server."""
    settings = RaftSettings(protocol=protocol, autopilot=NO_CLEANUP)
    region = region_before_its_election(5, 2, settings=settings)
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
def test_same_faults_elect_a_second_leader_without_the_rule(monkeypatch, is_restarted):
    undone_fixes.empty_disk_votes(monkeypatch)
    region, _ = second_election(2, "disk", is_restarted)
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


def test_founders_elect_a_leader_after_a_restart_before_the_first_election():
    region = region_before_its_election(3, 1)
    for name in region.names:
        region.cluster.kill(name)
    founder = next(name for name in region.names if region.cluster.disk(name).entries)
    region.restart(founder)
    region.restart(next(name for name in region.names if name != founder))
    region.written("first")


def holders(region, name):
    """Return the servers that have a write on their disks."""
    logs = {one: region.cluster.disk(one).entries for one in region.cluster.specs}
    data = encode_command(write_of(name))
    return {one for one, log in logs.items() if any(entry.data == data for entry in log)}


def empty(region, name, loss):
    region.cluster.kill(name)
    region.cluster.disk(name).wipe()
    region.restart(name, same_data=loss == "log")


def region_of(size, protocol):
    return Region(size, settings=RaftSettings(protocol=protocol, autopilot=NO_CLEANUP))


EVERY_LOSS = pytest.mark.parametrize(("protocol", "loss"), [(2, "disk"), (3, "disk"), (3, "log")])


@EVERY_LOSS
def test_each_server_in_turn_can_lose_its_data(protocol, loss):
    region = region_of(3, protocol)
    region.written("kept")
    for name in region.names:
        empty(region, name, loss)
        region.run_until(lambda: not recovery_problem(region.running()), 90)
    assert holders(region, "kept") == set(region.names)
    assert not region.violations


@EVERY_LOSS
@pytest.mark.parametrize("size", [2, 3])
def test_region_stays_down_without_a_quorum_that_kept_its_data(protocol, loss, size):
    region = region_of(size, protocol)
    region.written("kept")
    survivor = region.leader().name
    for name in region.names:
        region.cluster.kill(name)
    for name in set(region.names) - {survivor}:
        region.cluster.disk(name).wipe()
    for name in region.names:
        region.restart(name, same_data=loss == "log" or name == survivor)
    region.run(30)
    assert region.find_leader() is None
    assert holders(region, "kept") == {survivor}
    reasons = {event.reason for _, _, event in region.events if isinstance(event, VoteFailed)}
    assert NOT_ADMITTED in reasons or any("now belongs to server" in one for one in reasons)


@EVERY_LOSS
def test_server_that_missed_the_growth_is_not_elected_by_emptied_servers(protocol, loss):
    region = region_of(3, protocol)
    leader, (other, behind) = region.leader(), region.followers()
    region.run(5)
    region.cluster.kill(behind.name)
    add_voters(region, leader, ["extra-1", "extra-2"])
    region.written("kept")
    for name in ("extra-1", "extra-2", leader.name, other.name):
        region.cluster.kill(name)
    region.restart(behind.name)
    for name in (leader.name, other.name):
        region.cluster.disk(name).wipe()
        region.restart(name, same_data=loss == "log")
    region.run(30)
    assert region.find_leader() is None
    region.restart("extra-1")
    region.restart("extra-2")
    region.run_until(lambda: len(holders(region, "kept")) == 5, 90)
    assert not region.violations


@EVERY_LOSS
def test_deposed_leader_commits_nothing_with_an_emptied_server(protocol, loss):
    region = region_of(3, protocol)
    old = region.leader()
    region.run(5)
    set_clock_rate(region.cluster.host(old.name), 0.01)  # It keeps its lease.
    split(region, [old.name])
    new = region.leader(other_than=old.name)
    region.written("kept")
    (emptied,) = set(region.names) - {old.name, new.name}
    split(region, [new.name])
    empty(region, emptied, loss)
    outcomes = region.write(old, "stale")
    region.run(10)
    assert not outcomes or refusal(outcomes)
    assert "stale" not in [policy.name for policy in old.state.policies()]
    assert not region.violations


def second_cluster_with_a_shared_server():
    """Let node-3 hold a write, and be a founder of a second cluster of emptied servers."""
    region = region_of(3, 2)
    region.written("kept")
    region.run(3)
    copy = region.cluster.disk("node-3").copy()
    for name in region.names:
        region.cluster.kill(name)
    for name in region.names:
        region.restart(name, same_data=False)
    for _ in range(2):  # The second cluster gets a later term, and a longer log.
        region.written("other")
        region.cluster.kill(name := region.leader().name)
        region.restart(name)
    region.written("other")
    region.cluster.kill("node-3")
    region.cluster.disk("node-3").put_back(copy._replace(marks=()))
    region.restart("node-3")
    region.run(30)
    return region


def test_second_cluster_does_not_erase_the_writes_of_the_first():
    region = second_cluster_with_a_shared_server()
    assert holders(region, "kept") == {"node-3"}
    assert "kept-writes" not in {name for name, *_ in region.violations}


def test_invariant_notices_the_erased_write_if_clusters_are_not_distinguished(monkeypatch):
    monkeypatch.setattr(GuardedEligibility, "_is_foreign", lambda *_: False)
    assert "kept-writes" in {name for name, *_ in second_cluster_with_a_shared_server().violations}
