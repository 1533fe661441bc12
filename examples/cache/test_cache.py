"""Tests of the cache on simulated members. Run them with `pytest examples/cache`."""

import pytest
from workload import KEYS, Workload

from swimnomad import Cluster, ExpectationFailed, checks


def partition(workload: Workload) -> None:
    with Cluster(5, app=workload, seed=7) as sim:
        sim.run("10s")
        sim.partition(["node-1", "node-2"], duration="60s")
        sim.expect(checks.converged(), within="2m")


def test_values_stay_fresh_during_a_partition() -> None:
    partition(Workload())


def test_without_expiry_a_partition_leaves_stale_values() -> None:
    with pytest.raises(ExpectationFailed, match="has been stale"):
        partition(Workload(trust_invalidations=True))


def test_a_crash_moves_only_the_keys_of_the_crashed_node() -> None:
    workload = Workload()

    def owners() -> dict[str, str]:
        return {key: workload.caches["node-1"].member.owners(key)[0].name for key in KEYS}

    with Cluster(5, app=workload) as sim:
        sim.run(until=checks.converged())
        victim = max(owners().values())
        kept = {key: owner for key, owner in owners().items() if owner != victim}
        sim.always(lambda: kept.items() <= owners().items())
        sim.kill(victim)
        sim.run(until=lambda: victim not in owners().values(), timeout="30s")
