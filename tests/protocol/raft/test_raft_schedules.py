"""Random schedules preserve the invariants, and the invariants detect each mutant."""

from collections.abc import Callable

import pytest

from swimnomad.protocol.raft.node import RaftNode
from tests.protocol.raft import raft_sabotage as sabotage
from tests.protocol.raft.raft_schedules import run_many, run_schedule
from tests.protocol.raft.raft_throughput import throughput
from tests.protocol.raft.raft_world import Broken

CHUNK = 90
SEEDS_TRIED = 150
"""Maximum number of schedules tried per mutant."""

Break = Callable[[RaftNode], None]


@pytest.mark.slow
@pytest.mark.seeds(2, step=CHUNK)
def test_random_schedules_preserve_invariants(seed: int) -> None:
    counts = run_many(seed, CHUNK)
    assert counts["writes acknowledged"] > 10 * CHUNK
    assert counts["ReadReady"] > CHUNK // 2
    assert counts["certainly not"]
    assert counts["unknown"]


def test_same_seed_is_deterministic() -> None:
    def history(seed: int) -> object:
        world = run_schedule(seed).world
        return world.now, world.outcomes, world.invariants.committed

    assert history(7) == history(7) != history(8)


def test_three_node_commit_throughput() -> None:
    # Half of the target, to allow for busy test machines.
    assert throughput(64, 6400) > 10_000


@pytest.mark.parametrize(
    ("broken", "names", "seed"), sabotage.RANDOM, ids=lambda value: getattr(value, "__name__", "")
)
def test_invariants_detect_mutant(broken: Break, names: tuple[str, ...], seed: int) -> None:
    for attempt in range(seed, seed + SEEDS_TRIED):
        try:
            run_schedule(attempt, broken)
        except Broken as error:
            if str(error).startswith(names):
                return
        except AssertionError:
            pass  # Another check failed first, such as a log gap or convergence.
    pytest.fail("no invariant detected the mutant")
