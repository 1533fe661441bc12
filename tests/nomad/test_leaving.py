"""In which order a server leaves, and how long it waits for Raft to let it go."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.agent.program import LEAVE_BUDGET
from swimnomad.nomad.interfaces.raft_api import NotWritten, RaftPeer
from swimnomad.nomad.process.leaving import LOOK_INTERVAL, REMOVAL_TIME, LeaveStep, leave
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.swim.events import LeaveFinished
from tests.nomad.consensus_fakes import LoneRaft

OWN, OTHER, THIRD = (Address(f"127.0.0.{number}", 4647) for number in (1, 2, 3))


class Services:
    """Notes what a leave does beside Raft, and lets something happen while it waits."""

    def __init__(self, raft: LoneRaft, on_sleep: Callable[[], None] = lambda: None) -> None:
        self.raft, self.on_sleep = raft, on_sleep
        self.time = 100.0
        self.steps: list[tuple[LeaveStep, int]] = []
        self.heard = True

    def now(self) -> float:
        return self.time

    async def sleep(self, seconds: float) -> None:
        self.time += seconds
        self.on_sleep()

    async def execute(self, make_command: Callable[[int], object]) -> LeaveFinished:
        self.raft.calls.append((type(make_command(1)).__name__,))
        return LeaveFinished(1, heard=self.heard)

    async def begin_leave_step(self, step: LeaveStep) -> None:
        """Note a step, and how much had been done before it."""
        self.steps.append((step, len(self.raft.calls)))


class Region(LoneRaft):
    """Raft whose lead can be handed over, or not."""

    refusal: OperationError | None = None
    deadlines: tuple[float, ...] = ()

    async def remove_server(self, server_id: str, deadline: float) -> None:
        self.deadlines += (deadline,)
        await super().remove_server(server_id, deadline)

    async def transfer_leadership(self, server_id: str | None, deadline: float) -> None:
        self.deadlines += (deadline,)
        await super().transfer_leadership(server_id, deadline)
        if self.refusal is not None:
            raise self.refusal
        self.leads, self.leader = False, OTHER


def region(*addresses: Address) -> Region:
    """Seen by its leader, the first of these."""
    peers = tuple(RaftPeer(str(address), address) for address in addresses)
    return Region(StateStore(), leader=addresses[0], configuration=peers)


def remove_own(raft: LoneRaft) -> Callable[[], None]:
    def remove() -> None:
        raft.configuration = tuple(peer for peer in raft.configuration if peer.address != OWN)

    return remove


async def run(raft: LoneRaft, services: Any) -> list[tuple[Any, ...]]:
    left: Awaitable[bool] = leave(OWN, services, raft)
    assert await left
    return services.raft.calls  # type: ignore[no-any-return]


async def test_a_leader_hands_over_before_it_leaves_gossip_and_waits_for_its_removal() -> None:
    raft = region(OWN, OTHER, THIRD)
    services = Services(raft, remove_own(raft))
    assert await run(raft, services) == [("transfer", None), ("Leave",)]
    assert services.time == 100.0 + LOOK_INTERVAL
    assert services.steps == [
        (LeaveStep.RECORD, 0),
        (LeaveStep.LEADERSHIP, 0),
        (LeaveStep.GOSSIP, 1),
        (LeaveStep.REMOVAL, 2),
    ]


async def test_a_leader_whose_lead_nobody_takes_removes_itself() -> None:
    raft = region(OWN, OTHER, THIRD)
    raft.refusal = NotWritten("leadership transfer timeout", may_have_happened=False)
    services = Services(raft)
    assert await run(raft, services) == [("transfer", None), ("remove", str(OWN)), ("Leave",)]
    assert services.time == 100.0
    # Both together leave an agent half of its time to tell the gossip pool.
    assert raft.deadlines == (100.0 + LEAVE_BUDGET / 2,) * 2


async def test_a_follower_waits_until_the_leader_has_removed_it_but_not_for_ever(
    caplog: pytest.LogCaptureFixture,
) -> None:
    raft = region(OWN, OTHER, THIRD)
    raft.leads = False
    services = Services(raft)
    with caplog.at_level(logging.WARNING, "swimnomad.nomad"):
        assert await run(raft, services) == [("Leave",)]
    assert REMOVAL_TIME <= services.time - 100.0 < REMOVAL_TIME + 2 * LOOK_INTERVAL
    assert caplog.messages == ["failed to leave raft configuration gracefully, timeout"]


async def test_a_lead_that_comes_while_it_leaves_is_not_kept() -> None:
    """Two that leave at once must not hand the lead to and fro."""
    raft = region(OWN, OTHER)
    raft.leads = False

    def lead() -> None:
        raft.leads = True

    assert await run(raft, Services(raft, lead)) == [("Leave",), ("remove", str(OWN))]


async def test_without_anybody_else_there_is_nothing_to_hand_over_or_to_wait_for() -> None:
    alone = region(OWN)
    assert await run(alone, Services(alone)) == [("Leave",)]
    assert alone.leads


async def test_a_leave_that_nobody_heard_is_told_in_the_log(
    caplog: pytest.LogCaptureFixture,
) -> None:
    alone = region(OWN)
    services = Services(alone)
    services.heard = False
    with caplog.at_level(logging.ERROR, "swimnomad.nomad"):
        assert not await leave(OWN, services, alone)
    (record,) = caplog.records
    assert record.getMessage() == "failed to leave Serf cluster"
    assert record.pairs == {"error": "timeout while waiting for graceful leave"}  # type: ignore[attr-defined]
