"""Saving and restoring the replicated state of a simulated region."""

from swimnomad.base.faults import LinkFault
from swimnomad.errors import OperationError
from swimnomad.features.servers.sim.server import SimServer
from tests.features.servers.sim.server_regions import Region, refusal


def names(server: SimServer) -> list[str]:
    return [policy.name for policy in server.state.policies()]


def test_restore_replaces_state_on_all_servers() -> None:
    region = Region()
    region.written("saved")
    saved = region.leader().core.applier.save(())()
    region.written("replaced")
    outcomes: list[OperationError | None] = []
    region.leader().core.restore(saved.data, 5.0, outcomes.append)
    region.run_until(lambda: outcomes)
    assert outcomes == [None]
    assert region.written("after") > saved.index
    region.run_until(region.agree)
    assert [names(server) for server in region.running()] == [["after", "saved"]] * 3
    assert not region.violations


def test_restore_is_atomic_when_leader_dies() -> None:
    results = set()
    for seed in range(6):
        region = Region(seed=seed)
        region.written("saved")
        leader = region.leader()
        saved = leader.core.applier.save(())()
        region.written("replaced")
        if seed % 2:
            wall = LinkFault(transport="tcp", blocked=True)
            region.world.set_fault(leader.name, "wall", wall)
        outcomes: list[OperationError | None] = []
        leader.core.restore(saved.data, 5.0, outcomes.append)
        region.run(seed * 0.001)
        region.cluster.kill(leader.name)
        region.world.clear_faults(leader.name)
        region.leader(other_than=leader.name)
        region.written("after")
        region.restart(leader.name)
        region.run_until(region.agree)
        found = {tuple(names(server)) for server in region.running()}
        assert len(found) == 1
        if outcomes == [None]:
            assert found == {("after", "saved")}
        results |= found
        assert not region.violations
    assert results == {("after", "saved"), ("after", "replaced", "saved")}


def test_invalid_snapshot_is_rejected() -> None:
    region = Region(1)
    outcomes: list[OperationError | None] = []
    region.leader().core.restore(b"nonsense", 5.0, outcomes.append)
    assert "not a swimnomad state snapshot" in str(refusal(outcomes))
    assert not refusal(outcomes).may_have_happened
