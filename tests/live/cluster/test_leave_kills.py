"""A short run of `leave_kills`: one permanent server, and a guest that is killed twice."""

import random
from pathlib import Path

import pytest

from tests.live.leave_kills import pool_of

pytestmark = [pytest.mark.live, pytest.mark.real_clock]


async def test_killed_server_rejoins_unless_it_was_leaving(
    tmp_path: Path,
) -> None:
    async with pool_of(tmp_path, random.Random(1), stay=1, elects=False) as pool:
        await pool.kill()
        await pool.kill_in_leave(None)
    assert dict(pool.counts) == {
        "journals replayed": 2,
        "killed out of the blue, came back": 1,
        "killed while leaving": 1,
        "  told to leave, stayed away": 1,
    }
