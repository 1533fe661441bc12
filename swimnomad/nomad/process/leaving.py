"""How a server leaves on purpose: its vote goes with it, so that the others keep their quorum.

    any agent                records that it leaves, for its next start
    leads, with others       hands the lead over; if nobody takes it, takes itself out of Raft
    then, in any case        leaves gossip, which tells the leader to take the server out of Raft
    did not lead, or handed  waits until Raft counts it no more, or the time is up

To stop before the last step is over would count as a failure of a voter that still has a voice.
Nomad's leader always takes itself out, after which the others first have to notice that nobody
leads; here the next one leads already.

The record comes first: a server that is killed while it leaves must not rejoin if it was configured
to stay away.

Source: nomad v1.0.4, nomad/server.go, Leave; serf v0.9.5, serf/serf.go, Leave.
"""

from __future__ import annotations

import enum
import logging
from collections.abc import Callable
from typing import Protocol

from swimnomad.base.names import Address, Operation
from swimnomad.errors import OperationError
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.calls import Consensus
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import LeaveFinished
from swimnomad.protocol.swim.inputs import Leave

logger = logging.getLogger("swimnomad.nomad")
logger.addHandler(logging.NullHandler())  # a simulation has no log, and prints none of this

HANDOVER_TIME = 2.5
"""Seconds for a leader to hand over, or else to take itself out. Without a quorum neither works,
and an agent must have time left to tell the gossip pool."""
CHANGE_TIME = 5.0
"""Seconds that a change of Raft's list may take later on."""
REMOVAL_TIME = 5.0
"""Seconds that the leader may take to remove it (Nomad's raftRemoveGracePeriod)."""
LOOK_INTERVAL = 0.05


class LeaveStep(enum.Enum):
    """What a server that leaves is busy with."""

    RECORD = "recording that this server leaves"
    LEADERSHIP = "handing over the leadership"
    GOSSIP = "broadcasting the leave"
    REMOVAL = "waiting for the leader to remove this server from Raft"


class LeaveServices(Protocol):
    """What a server that leaves needs of the world; see `nomad.services`."""

    def now(self) -> float:
        """Seconds on a monotonic clock."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Let time pass."""
        ...

    async def execute(self, make: Callable[[Operation], SerfInput], /) -> Event:
        """Give the gossip core a command; its outcome."""
        ...

    async def begin_leave_step(self, step: LeaveStep, /) -> None:
        """Told of each step before it begins; `LeaveStep.RECORD` is done when this returns."""
        ...


async def leave(own: Address, services: LeaveServices, consensus: Consensus) -> bool:
    """Leave Raft and gossip; the agent runs on.

    Args:
        own: Where this server speaks Raft.
        services: The world.
        consensus: Raft.

    Returns:
        Whether gossip's broadcast was out in time, so that the others heard it.

    Raises:
        OperationError: Gossip stopped before the outcome was known.
    """
    logger.info("server starting leave")
    await services.begin_leave_step(LeaveStep.RECORD)
    if consensus.leads and _others_vote(own, consensus):
        await services.begin_leave_step(LeaveStep.LEADERSHIP)
        await _step_down(own, services, consensus)
    await services.begin_leave_step(LeaveStep.GOSSIP)
    event = await services.execute(Leave)
    assert isinstance(event, LeaveFinished)
    if not event.heard:
        about = {"error": "timeout while waiting for graceful leave"}
        logger.error("failed to leave Serf cluster", extra={"pairs": about})
    await services.begin_leave_step(LeaveStep.REMOVAL)
    await _wait_for_removal(own, services, consensus)
    return event.heard


def _entry(own: Address, consensus: Consensus) -> RaftPeer | None:
    """This server as Raft counts it; None if it does not."""
    return next((peer for peer in consensus.configuration if peer.address == own), None)


def _others_vote(own: Address, consensus: Consensus) -> bool:
    """Whether there is somebody who can go on without this server."""
    return any(peer.is_voter and peer.address != own for peer in consensus.configuration)


async def _step_down(own: Address, services: LeaveServices, consensus: Consensus) -> None:
    deadline = services.now() + HANDOVER_TIME
    try:
        await consensus.transfer_leadership(None, deadline)
    except OperationError as error:
        logger.warning("nobody takes over the lead, leaving Raft all the same: %s", error)
    if consensus.leads:
        await _remove_itself(own, consensus, deadline)


async def _remove_itself(own: Address, consensus: Consensus, deadline: float) -> None:
    peer = _entry(own, consensus)
    if peer is None:
        return
    try:
        await consensus.remove_server(peer.id, deadline)
    except OperationError as error:
        logger.error("failed to remove ourself as raft peer: %s", error)


async def _wait_for_removal(own: Address, services: LeaveServices, consensus: Consensus) -> None:
    deadline = services.now() + REMOVAL_TIME
    while _entry(own, consensus) is not None and _others_vote(own, consensus):
        if services.now() >= deadline:
            logger.warning("failed to leave raft configuration gracefully, timeout")
            return
        if consensus.leads:  # Another one left as well, and handed over to us.
            await _remove_itself(own, consensus, services.now() + CHANGE_TIME)
        await services.sleep(LOOK_INTERVAL)
