"""The small version of `failover`: three server processes lose a leader twice."""

from __future__ import annotations

import random
from pathlib import Path

import pytest
import trio

from swimnomad.scenario.runtime.linearizability import AccessKind, KeyAccess
from tests.live.failover import Journal, freeze_leader, kill_leader
from tests.live.recording import FIRST, Recording
from tests.live.server_processes import region_of


@pytest.mark.live
async def test_what_clients_see_of_a_killed_and_a_frozen_leader_is_linearizable(
    tmp_path: Path,
) -> None:
    async with region_of(3, tmp_path) as region:
        recording = Recording(region, random.Random(1))
        async with recording.going_on():
            await kill_leader(region, Journal(), recording)
            await freeze_leader(region, Journal(), recording, 0.0)
        await recording.until_all_agree()
        assert await recording.problems() == []
        # What must not be would be noticed.
        now = trio.current_time()
        recording.made.append(KeyAccess("liar", "made", AccessKind.WRITE, "never made", now, now))
        key = recording.renamed[0].key
        recording.renamed.append(KeyAccess("liar", key, AccessKind.READ, FIRST, now, now))
        lost, verdict, example = await recording.problems()
        assert "lost, such as 'never made'" in lost
        assert "not linearizable" in verdict
        assert "← not linearizable" in example
