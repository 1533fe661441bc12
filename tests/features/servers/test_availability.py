"""Leader changes, leaderless periods, write outages, failed members and MTU drops in a result."""

import random
import re

import msgspec
import pytest

from swimnomad.features.servers.figures import WriteOutage
from swimnomad.features.servers.history import AccessKind, AccessOutcome, KeyAccess, Workload
from swimnomad.features.servers.leadership import Leadership
from swimnomad.features.servers.outages import write_outages
from swimnomad.protocol.cluster_events import LeadershipChanged
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario
from tests.scenario.feed import Feed

RAFT = "cluster: {nodes: 3, raft: true}\n"
OK, FAILED = AccessOutcome.DONE, AccessOutcome.NOT_DONE


def run(text, on="sim"):
    return run_scenario(load_text(text, on=on), 1, RunOptions(on=on, has_journal=False))


def test_first_election_is_not_an_outage():
    result = run(RAFT + "steps: [{write: {rate: 10, for: 6s}}]")
    assert (result.leader_changes, result.leaderless_s, result.failed_members) == (0, 0, 0)
    assert result.write_outage_s < 0.5
    assert result.write_outages[0].start_s > 1


def test_leader_crash_interrupts_writes():
    result = run(RAFT + "steps: [{after: peers, write: {for: 10s}}, {after: 2s, kill: leader}]")
    assert (result.leader_changes, result.failed_members) == (1, 1)
    assert 1 < result.leaderless_s <= result.write_outage_s < result.leaderless_s + 2
    assert result.headline.startswith("No write succeeded for")
    assert "; there was no leader for" in result.headline
    assert "is still listed as failed" in result.facts["Membership"]


def test_leaderless_period_starts_when_leader_is_partitioned():
    events = []
    scenario = load_text(RAFT + "steps: [{at: 5s, partition: leader}]\nduration: 12s")
    result = run_scenario(scenario, 1, RunOptions(watched_by=events.append))
    _, second = (one for one in events if isinstance(one, LeadershipChanged) and one.node)
    assert result.leader_changes == 1
    assert result.leaderless_s == pytest.approx(second.time - 5, abs=1e-5)


def with_paused_leader(product, steps):
    cluster = f"cluster: {{nodes: 3, raft: true, product: {product}, start: ready}}"
    return run(f"{cluster}\nsteps: [{{write: {{rate: 20, for: 25s}}}}, {steps}]")


@pytest.mark.parametrize(("product", "seconds"), [("nomad", 0.8), ("consul", 4)])
def test_leader_that_resumes_only_to_step_down_does_not_end_the_outage(product, seconds):
    result = with_paused_leader(product, f"{{at: 2s, pause: {{target: leader, for: {seconds}s}}}}")
    assert result.leader_changes == 1
    assert result.leaderless_s == pytest.approx(result.write_outage_s, abs=0.3)


@pytest.mark.parametrize("pause", ["for: 1s", "for: 1m"], ids=["resumed", "paused"])
def test_kill_continues_the_outage_only_if_the_leader_is_still_paused(pause):
    steps = f"{{at: 2s, pause: {{target: leader, {pause}}}, id: p}}, {{at: 3.3s, kill: of p}}"
    result = with_paused_leader("consul", steps)
    assert result.leaderless_s == pytest.approx(result.write_outage_s, abs=0.3)


def test_partitioned_follower_causes_no_leaderless_period():
    result = run(RAFT + "steps: [{at: 5s, partition: node-3}]\nduration: 12s")
    assert "node-3 remained" not in " ".join(result.summary)
    assert (result.leader_changes, result.leaderless_s) == (0, 0)


def test_ongoing_outage_is_counted_at_end_of_run():
    steps = "[{after: peers, write: {for: 10s}}, {after: 2s, kill: [node-1, node-2]}]"
    result = run(f"{RAFT}steps: {steps}")
    (outage,) = result.write_outages
    assert outage.is_lower_bound
    assert outage.outage_s == pytest.approx(8.5, abs=0.5)
    assert result.leaderless_s > 8
    assert "No write succeeded for at least 8" in result.headline


def test_cluster_that_never_elects_a_leader_is_leaderless_for_the_whole_run():
    result = run(RAFT + "steps: [{kill: [node-1, node-2]}]\nduration: 10s")
    assert (result.leader_changes, result.leaderless_s) == (0, 10)


def test_stalled_leader_disk_causes_elections_without_flaps():
    result = run("""
cluster: {nodes: 3, raft: true}
steps:
  - {after: peers, write: {rate: 5, for: 24s}}
  - repeat:
      times: 3
      every: 8s
      steps: [{disk: {target: leader, slow: 2s}, id: slow}, {after: 2s, heal: slow}]
""")
    assert (result.leader_changes, result.flaps) == (3, 0)
    assert result.leaderless_s <= 1 < result.write_outage_s < 4
    assert "slowed the disk of the leader by 2 s per write for 2 s (3 times)" in result.notes[0]


def test_stale_leadership_claim_is_not_counted_as_an_election():
    feed = Feed("ab")
    leadership = feed.facts.of(Leadership)
    for now, node in enumerate("aababb"):
        feed.claim(now, node)
    assert leadership.changes == 1
    feed.claim(7, "b", is_leader=False)
    feed.claim(9, "b")
    assert (leadership.changes, leadership.regions["eu"].longest_gap(20)) == (2, 2)


@pytest.mark.parametrize(
    ("writes", "expected"),
    [
        pytest.param([(0, 0.1, OK), (1, 1.2, OK)], (0.2, 1, False), id="idle clients"),
        pytest.param([(0, 1, OK), (2, 7, FAILED), (8, 9, OK)], (8, 1, False), id="failed write"),
        pytest.param([(0, 1, OK), (2, 9, OK)], (7, 2, False), id="slow write"),
        pytest.param([(0, 1, OK), (2, 9.1, OK), (8, 9, OK)], (7, 2, False), id="overtaken write"),
        pytest.param([(1, 4, FAILED)], (20, 0, True), id="no success"),
        pytest.param([(0, 0.1, OK), (9, 9, FAILED), (9, 10, OK)], (1, 9, True), id="delayed"),
    ],
)
def test_write_outage(writes, expected):
    accesses = [KeyAccess("a.1", "key", AccessKind.WRITE, "", *write) for write in writes]
    other_side = KeyAccess("b.1", "key", AccessKind.WRITE, "", 5, 5.1)
    workload = Workload("1", "east", "a", 0, 20)
    found = write_outages(workload, [*accesses, other_side], first_election=0, now=30)
    assert max(found, key=lambda one: one.outage_s) == WriteOutage("1", "east", *expected)


@pytest.mark.parametrize("on", ["sim", "model"])
def test_gossip_cluster_reports_failed_members_but_no_leader_metrics(on):
    result = run("cluster: {nodes: 8, start: converged}\nsteps: [{kill: [node-1, node-2]}]", on)
    assert (result.leader_changes, result.leaderless_s, result.write_outage_s) == (None,) * 3
    assert result.failed_members == 2
    assert "are still listed as failed" in result.facts["Membership"]


def test_left_or_recovered_members_are_not_counted_as_failed():
    result = run("steps: [{after: converged, leave: node-1}, {kill: {target: node-2, for: 15s}}]")
    assert result.detection.count
    assert result.failed_members == 0


def test_stored_result_without_availability_fields_reads_as_unobserved():
    stored = msgspec.to_builtins(run("duration: 1s"))
    older = {key: stored[key] for key in list(stored)[: list(stored).index("summary")]}
    assert msgspec.convert(older, Result).failed_members is None


@pytest.mark.parametrize(("mtu", "drops"), [(400, True), (9000, False)])
def test_mtu_reports_the_largest_packet_and_the_drops(mtu, drops):
    payload = random.Random(1).randbytes(220).hex()
    result = run(f"""
cluster: {{nodes: 4, start: converged}}
network: {{mtu: {mtu}}}
steps: [{{event: {{name: deploy, payload: "{payload}"}}}}]
duration: 3s
""")
    (traffic,) = result.mtu
    assert traffic.mtu_bytes == mtu
    assert 400 < traffic.largest_packet_bytes < 700
    assert (0 < traffic.dropped < traffic.packets) == drops
    text = " ".join(result.summary)
    assert f"MTU of {mtu:,} bytes dropped {traffic.dropped or 'none'} of {traffic.packets}" in text
    assert f"the largest had {traffic.largest_packet_bytes} bytes" in text


def test_write_outage_is_tracked_per_partition_side():
    result = run("""
cluster: {zones: {a: 2, b: 2, c: 2}, product: consul, servers: 3, overrides: {raft_multiplier: 1}}
steps:
  - {after: leader, write: {from: a, for: 20s, clients: 100}}
  - write: {from: [b, c], for: 20s, clients: 100}
  - {after: 3s, partition: {side: a, for: 12s}}
expect: [linearizable, no-lost-writes]
""")
    assert result.passed, result.checks
    minority, majority = result.write_outages
    assert (minority.source, majority.source) == ("a", "b, c")
    assert majority.outage_s < 5
    assert minority.outage_s >= 12
    assert result.settings == {"raft_multiplier": "1"}
    assert "Consul (raft_multiplier = 1) on 3 servers and 3 clients" in result.notes[0]
    assert re.match(r"No write succeeded for [\d.]+ s from a, but", result.headline)
    assert re.search(r"the longest write outage was [\d.]+ ms from b, c$", result.facts["Writes"])


def test_summary_counts_replaced_members_still_listed():
    result = run("""
cluster: {nodes: 3, product: consul, start: converged}
steps: [{rolling: {steps: [{replace: {target: each, how: kill}}, {after: 10s, event: x}]}}]
""")
    assert "replaced members are still listed as failed" in result.headline
    assert result.failed_members == 3


@pytest.mark.parametrize(
    ("how", "text"),
    [
        ("leave", "all peers have removed both replaced members"),
        ("kill", "peers have removed both replaced members as dead"),
    ],
)
def test_products_without_serf_list_no_stopped_members(how, text):
    result = run(f"""
cluster: {{nodes: 4, product: mimir, start: converged}}
steps: [{{replace: {{target: [node-1, node-2], how: {how}}}}}]
""")
    assert text.lower() in " ".join(result.summary).lower()
