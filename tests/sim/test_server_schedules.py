"""Random schedules satisfy all Raft invariants, and each invariant detects a planted bug."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from swimnomad.protocol.raft.node import RaftNode
from swimnomad.sim.invariants import INVARIANTS, RAFT_INVARIANTS
from tests.protocol.raft import raft_sabotage as sabotage
from tests.sim.server_regions import Region, refusal
from tests.sim.server_schedules import Broken, Schedule, run_many, run_schedule

CHUNK = 25
SEEDS_TRIED = 60
"""Maximum number of schedules to try before a planted bug must be detected."""

BROKEN: dict[str, tuple[Callable[[RaftNode], None], int]] = {
    "election-safety": (sabotage.lets_its_term_fall, 2),
    "one-vote": (sabotage.votes_twice, 18),
    "terms": (sabotage.lets_its_term_fall, 2),
    "log-matching": (sabotage.ignores_the_previous_term, 2),
    "leader-completeness": (sabotage.commits_alone, 2),
    "state-machine-safety": (sabotage.believes_the_whole_log, 2),
    "commit-index": (sabotage.takes_back_commits, 18),
    "acknowledged-write": (sabotage.reports_before_the_commit, 0),
    "certainly-not": (sabotage.calls_the_unknown_certain, 7),
}
"""Invariant -> the planted bug that violates it, and the first seed to try."""


@pytest.mark.seeds(2, step=CHUNK)
@pytest.mark.slow
def test_random_schedules_satisfy_all_invariants(seed: int) -> None:
    counts = run_many(seed, CHUNK)
    assert counts["Written"] > 5 * CHUNK
    assert counts["certainly not"] > CHUNK // 2
    assert counts["terms with a leader"] > 2 * CHUNK


def test_same_seed_gives_the_same_run() -> None:
    def history(seed: int) -> object:
        schedule = run_schedule(seed)
        return schedule.world.now, schedule.counts, [str(e) for e in schedule.region.events]

    assert history(6) == history(6) != history(1)


@pytest.mark.parametrize("invariant", BROKEN)
def test_planted_raft_bug_is_detected(invariant: str) -> None:
    broken, first = BROKEN[invariant]
    for seed in range(first, first + SEEDS_TRIED):
        try:
            Schedule(seed, broken, wanted=invariant).run()
        except Broken:
            return
        except AssertionError:
            pass  # another assertion failed first, such as a log gap or no convergence
    pytest.fail("nothing was noticed")


def read_from_resumed_leader(broken: Callable[[RaftNode], None] | None) -> Region:
    """Read from a resumed leader that is not yet aware of its successor."""
    region = Region(3, sabotage=broken)
    old = region.leader()
    region.cluster.host(old.name).pause()
    region.world.partition([old.name], [one.name for one in region.running() if one is not old])
    region.leader(other_than=old.name)
    new = region.find_leader(other_than=old.name)
    assert new is not None
    outcomes = region.write(new, "new")
    region.run_until(lambda: outcomes)
    reads: list[object] = []
    old.read(2.0, reads.append)
    region.cluster.host(old.name).resume()
    region.run_until(lambda: reads)
    if broken is None:
        refusal(reads)
    return region


def test_resumed_leader_does_not_serve_stale_read() -> None:
    assert not read_from_resumed_leader(None).violations
    violations = read_from_resumed_leader(sabotage.reads_without_asking).violations
    assert violations[0][0] == "fresh-reads"


def test_every_invariant_has_a_planted_bug() -> None:
    assert {*BROKEN, "fresh-reads"} == set(RAFT_INVARIANTS)
    assert set(RAFT_INVARIANTS) <= set(INVARIANTS)
