"""Waiting for agents that have just started."""

import pytest
import trio.testing

from swimnomad.clusters.program_node import NoAnswer
from swimnomad.clusters.starting import wait_until_complete
from swimnomad.errors import OperationError

LABELS = {"s1": "", "s2": "", "s3": "other"}


class Agents:
    """Fake agents that see only themselves until they are joined."""

    def __init__(self, silent: tuple[str, ...] = ()) -> None:
        self.seen = {"s1": 2, "s2": 1, "s3": 1}
        self.silent = silent
        self.introduced: list[tuple[str, str]] = []

    async def count_alive(self, name: str) -> int:
        if name in self.silent:
            raise NoAnswer("refused")
        return self.seen[name]

    async def introduce(self, name: str, to: str) -> None:
        self.introduced.append((name, to))
        self.seen[name] = 2


async def test_converged_agent_joins_others_with_same_label(
    autojump_clock: trio.testing.MockClock,
):
    agents = Agents()
    await wait_until_complete(LABELS, agents.count_alive, agents.introduce, 10)
    assert agents.introduced == [("s2", "s1")]


async def test_timeout_error_lists_unready_agents(
    autojump_clock: trio.testing.MockClock,
):
    agents = Agents(silent=("s1",))
    with pytest.raises(OperationError) as caught:
        await wait_until_complete(LABELS, agents.count_alive, agents.introduce, 10)
    assert str(caught.value) == (
        "the cluster was not ready after 10 s: s1: no answer (refused); s2: sees 1 of 2 alive"
    )
