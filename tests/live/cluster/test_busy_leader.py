"""Large requests to a real leader cause neither an election nor a suspicion."""

import pytest

from swimnomad.nomad.jobs.specs import JOBS_MAX
from tests.live import busy_leader


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.long
async def test_leader_is_stable_while_listing_1000_jobs_during_writes(tmp_path):
    # The lease is 1 s with this multiplier, because other tests compete for the CPU and the disk.
    # Without time slicing, listing allocations would block the leader for seconds.
    outcome = await busy_leader.run(JOBS_MAX, 20, tmp_path, multiplier=2)
    assert outcome.problems == []
    assert len(outcome.write_seconds) > 1
    assert all(size for label, _, size in outcome.responses if "GET" in label)
