"""Built-in scenarios with Raft enabled: the Raft peers must follow gossip membership.

Each runs with one seed, and the largest with fewer servers. Scenarios that already check peers or
define servers are excluded.
"""

import re
from pathlib import Path

import msgspec
import pytest

from swimnomad.features.servers.checks import LeaderCheck, PeersCheck
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.loader import check_scenario, load_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.links import HealStep
from tests.scenario.builtin.test_shipped_scenarios import FILES, failure_message

LEADER_WITHIN = 60.0
SEEDS_TO_TRY = (4, 19, *range(1, 201))
"""Seeds known to cause divergence are tried first."""
REDUCED = {
    # Exceeds the server limit of a region.
    "one-lossy-node": 100,
    # Too slow at full size.
    "detached-node": 20,
    "detached-node-without-lifeguard": 20,
    "flip-flop": 30,
}
"""Scenarios scaled down to 12 servers, mapped to the number of the faulty node."""
NO_CLEANUP = {
    "mass-prune": "its steps wait for failed members, which cleanup would mark as left",
    "two-clusters-merge": "the merge needs failed members: Serf does not reconnect to left ones",
}
"""Scenarios that need failed members to stay listed, so dead server cleanup is disabled."""
DIVERGENT = {
    "two-clusters-labels": "Raft ignores labels: with protocol 2, a moved machine is still a peer"
    " of the old cluster, whose leader replicates to the empty server",
    "two-clusters-merge": "Raft cannot merge two logs, so the scenario is refused",
    "mass-restart": "four of six servers lose their data, so the region stays down",
}
"""Scenarios in which Raft peers and gossip members may differ permanently."""
UNHEALABLE = {
    "crash-during-loss": "burst loss lasts to the end and stalls TCP for seconds, so leaders"
    " repeatedly lose their lease",
}
"""Scenarios whose faults no step can heal."""
REDUNDANT = {
    "mimir-rollout": "Mimir has no Raft, and sixty servers are slow to simulate",
    "rolling-restart-30": "a larger rolling-restart",
}
"""Expensive scenarios that add nothing here."""
WITHOUT_RAFT = [
    path
    for path in FILES
    if path.stem not in DIVERGENT | UNHEALABLE | REDUNDANT
    and not re.search(r"\n  - peers:|  servers: ", path.read_text())
]


def with_servers(path: Path) -> Scenario:
    """Return the scenario with Raft, dead server cleanup and a final `heal` step."""
    scenario = load_scenario(path)
    cluster = msgspec.structs.replace(
        scenario.cluster, raft=True, cleanup=path.stem not in NO_CLEANUP
    )
    if cluster.start == "converged":  # Or a fault at time 0 could prevent the bootstrap.
        cluster = msgspec.structs.replace(cluster, start="ready")
    if path.stem in REDUCED:
        numbers = (*range(1, 12), REDUCED[path.stem])
        names = tuple(f"node-{number}" for number in numbers)
        cluster = msgspec.structs.replace(cluster, nodes=names)
    end = TimedStep(HealStep(), after=1.0, id="the end")
    expect = (
        Expectation(PeersCheck(), within="bound", of=end.id),
        Expectation(LeaderCheck(), within=LEADER_WITHIN, of=end.id),
    )
    steps = (*scenario.steps, end)
    return msgspec.structs.replace(scenario, cluster=cluster, steps=steps, expect=expect)


@pytest.mark.parametrize("path", WITHOUT_RAFT, ids=lambda path: path.stem)
@pytest.mark.slow
def test_raft_peers_converge_to_gossip_members(path: Path) -> None:
    scenario = with_servers(path)
    check_scenario(scenario)
    result = run_scenario(scenario, options=NO_JOURNAL)
    assert result.passed, failure_message(path, result)


@pytest.mark.slow
def test_raft_peers_can_differ_permanently_from_gossip_members() -> None:
    """Try several seeds, because a protocol change may alter which one diverges."""
    assert "two-clusters-labels" in DIVERGENT
    (path,) = [path for path in FILES if path.stem == "two-clusters-labels"]
    scenario = with_servers(path)
    # The old cluster needs a leader, which must reach the machine before the new one does.
    cluster = msgspec.structs.replace(scenario.cluster, start="ready", raft_protocol="2")
    scenario = msgspec.structs.replace(scenario, cluster=cluster)

    def peers(seed: int) -> CheckResult:
        checks = run_scenario(scenario, seed, NO_JOURNAL).checks
        return next(check for check in checks if check.name == "peers")

    assert any("unexpected Raft peers" in peers(seed).measured for seed in SEEDS_TO_TRY)
