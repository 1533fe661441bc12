"""A short run of `failover`: three server processes lose their leader twice."""

import random
from pathlib import Path

import pytest
import trio

from swimnomad.features.servers.history import AccessKind, KeyAccess
from tests.live.failover import Journal, freeze_leader, kill_leader
from tests.live.recording import FIRST, Recording
from tests.live.server_processes import region_of


@pytest.mark.live
@pytest.mark.real_clock
async def test_history_is_linearizable_when_leader_is_killed_or_paused(
    tmp_path: Path,
) -> None:
    async with region_of(3, tmp_path) as region:
        recording = Recording(region, random.Random(1))
        async with recording.going_on():
            await kill_leader(region, Journal(), recording)
            await freeze_leader(region, Journal(), recording, 0.0)
        await recording.until_all_agree()
        assert await recording.problems() == []
        # Verify that the checker detects a lost write and a stale read.
        now = trio.current_time()
        recording.made.append(KeyAccess("liar", "made", AccessKind.WRITE, "never made", now, now))
        key = recording.renamed[0].key
        recording.renamed.append(KeyAccess("liar", key, AccessKind.READ, FIRST, now, now))
        lost, verdict, example = await recording.problems()
        assert "lost, such as 'never made'" in lost
        assert "not linearizable" in verdict
        assert "← not linearizable" in example
