"""Every shipped scenario once more, with servers that elect a leader: Raft's peers follow gossip.

One seed each, and the largest with fewer servers. Scenarios that speak of peers say so themselves.
"""

from __future__ import annotations

import re
from pathlib import Path

import msgspec
import pytest

from swimnomad.scenario.expect.servers import LeaderCheck, PeersCheck
from swimnomad.scenario.files.loader import check_scenario, load_scenario
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.runtime.kinds import Expectation, Scenario, TimedStep
from swimnomad.scenario.runtime.result import CheckResult
from swimnomad.scenario.steps.links import HealStep
from tests.scenario.builtin.test_shipped_scenarios import FILES, complaint

LEADER_WITHIN = 60.0
SEEDS_TO_TRY = (16, 19, *range(1, 61))
"""Those that show it today come first."""
FEWER = {
    # More than a region may have.
    "one-lossy-node": 100,
    # These take a while.
    "detached-node": 20,
    "detached-node-without-lifeguard": 20,
    "flip-flop": 30,
}
"""Scenarios that have twelve servers here, and the number of the one that things happen to."""
NO_CLEANUP = {
    "mass-prune": "its steps wait for members to be failed, which a clean-up turns into left",
    "two-clusters-merge": "Serf calls back who has failed, not who has left, and so they merge",
}
"""Scenarios whose story needs failed members that nobody forces out."""
NO_AGREEMENT = {
    "two-clusters-labels": "Raft knows no labels: a machine that moves is still a peer of the old"
    " cluster, and its leader takes the empty server over",
    "two-clusters-merge": "both clusters have elected a leader before gossip makes them one; Raft"
    " cannot merge two logs",
}
"""Scenarios in which the lists may differ for good, by Nomad's own rules."""
NEVER_WELL = {
    "crash-during-loss": "its network loses packets in bursts to the end; they hold up TCP for"
    " seconds, so that leaders lose their lease again and again",
}
"""Scenarios that no step can heal."""
OTHERS = [
    path
    for path in FILES
    if path.stem not in NO_AGREEMENT | NEVER_WELL
    and not re.search(r"\n  - peers:|  servers: ", path.read_text())
]


def with_servers(path: Path) -> Scenario:
    """The scenario with a leader who cleans up, and an end at which all is well again."""
    scenario = load_scenario(path)
    cluster = msgspec.structs.replace(
        scenario.cluster, raft=True, cleanup=path.stem not in NO_CLEANUP
    )
    if path.stem in FEWER:
        numbers = (*range(1, 12), FEWER[path.stem])
        names = tuple(f"node-{number}" for number in numbers)
        cluster = msgspec.structs.replace(cluster, nodes=names)
    end = TimedStep(HealStep(), after=1.0, id="the end")
    expect = (
        Expectation(PeersCheck(), within="bound", of=end.id),
        Expectation(LeaderCheck(), within=LEADER_WITHIN, of=end.id),
    )
    steps = (*scenario.steps, end)
    return msgspec.structs.replace(scenario, cluster=cluster, steps=steps, expect=expect)


@pytest.mark.parametrize("path", OTHERS, ids=lambda path: path.stem)
@pytest.mark.needs("time")
def test_the_peers_of_raft_are_in_the_end_the_members_of_gossip(path: Path) -> None:
    scenario = with_servers(path)
    check_scenario(scenario)
    result = run_scenario(scenario, has_journal=False)
    assert result.passed, complaint(path, result)


@pytest.mark.parametrize(
    ("name", "difference"),
    [
        ("two-clusters-labels", "unexpected Raft peers"),
        ("two-clusters-merge", "missing Raft peers: b-"),
    ],
)
def test_where_the_lists_may_differ_for_good_some_seed_shows_it(name: str, difference: str) -> None:
    """Which one, a change of the protocols may change."""
    assert name in NO_AGREEMENT
    (path,) = [path for path in FILES if path.stem == name]
    scenario = with_servers(path)

    def peers(seed: int) -> CheckResult:
        checks = run_scenario(scenario, seed, has_journal=False).checks
        return next(check for check in checks if check.name == "peers")

    assert any(difference in peers(seed).measured for seed in SEEDS_TO_TRY)
