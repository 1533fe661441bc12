"""The order of a server's leave steps, and how long it waits for removal from Raft."""

import logging
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.interfaces.raft_api import NotWritten, RaftPeer
from swimnomad.nomad.process.leaving import LOOK_INTERVAL, LeaveStep, leave
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.timings import GRACEFUL_TIMEOUT
from swimnomad.protocol.swim.events import LeaveFinished
from tests.nomad.consensus_fakes import LoneRaft

OWN, OTHER, THIRD = (Address(f"127.0.0.{number}", 4647) for number in (1, 2, 3))


class Services:
    """Fake services that record the steps of a leave and run a callback while it waits."""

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
        """Record a step and the number of Raft operations before it."""
        self.steps.append((step, len(self.raft.calls)))


class Region(LoneRaft):
    """A fake Raft whose leadership transfer can succeed or fail."""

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
    """Return the leader's view of a region; the leader is the first of the given peers."""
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


async def test_leader_transfers_leadership_leaves_gossip_and_waits_for_removal() -> None:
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


async def test_leader_removes_itself_if_transfer_fails() -> None:
    raft = region(OWN, OTHER, THIRD)
    raft.refusal = NotWritten("leadership transfer timeout", may_have_happened=False)
    services = Services(raft)
    assert await run(raft, services) == [("transfer", None), ("remove", str(OWN)), ("Leave",)]
    assert services.time == 100.0
    # The transfer and the removal share half the budget; the rest is for broadcasting the leave.
    assert raft.deadlines == (100.0 + GRACEFUL_TIMEOUT / 2,) * 2


async def test_follower_waits_for_removal_until_timeout(
    caplog: pytest.LogCaptureFixture,
) -> None:
    raft = region(OWN, OTHER, THIRD)
    raft.leads = False
    services = Services(raft)
    with caplog.at_level(logging.WARNING, "swimnomad.nomad"):
        assert await run(raft, services) == [("Leave",)]
    assert GRACEFUL_TIMEOUT <= services.time - 100.0 < GRACEFUL_TIMEOUT + 2 * LOOK_INTERVAL
    assert caplog.messages == ["failed to leave raft configuration gracefully, timeout"]


async def test_removal_timeout_can_be_extended() -> None:
    raft = region(OWN, OTHER, THIRD)
    raft.leads = False
    services = Services(raft)
    await leave(OWN, services, raft, removal_timeout=25.0)
    assert 25.0 <= services.time - 100.0 < 25.0 + 2 * LOOK_INTERVAL


async def test_leadership_acquired_while_leaving_is_relinquished() -> None:
    """Two servers that leave together must not pass leadership back and forth."""
    raft = region(OWN, OTHER)
    raft.leads = False

    def lead() -> None:
        raft.leads = True

    assert await run(raft, Services(raft, lead)) == [("Leave",), ("remove", str(OWN))]


async def test_single_server_leaves_without_transfer_or_wait() -> None:
    alone = region(OWN)
    assert await run(alone, Services(alone)) == [("Leave",)]
    assert alone.leads


async def test_undelivered_leave_is_logged(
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
