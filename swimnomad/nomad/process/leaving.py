"""Graceful leave of a server, which gives up its vote so that the others keep their quorum.

1. Record the leave, so that a server killed midway does not rejoin unless configured to.
2. If leader, transfer leadership. If that fails, remove this server from Raft, unless the others
   would have no quorum: with its vote, a restart of this server can still restore one.
3. Leave the gossip pool, which makes the leader remove this server from Raft.
4. Wait for that removal, up to a timeout.

Stopping before the last step would look like the failure of a voter. Nomad's leader always removes
itself, so its peers must first detect that they have no leader; the transfer avoids that gap.

Source: nomad v1.0.4, nomad/server.go, Leave; serf v0.9.5, serf/serf.go, Leave.
"""

import enum
import logging
from collections.abc import Callable
from typing import Protocol

from swimnomad.base.names import Address, Operation
from swimnomad.errors import OperationError
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.calls import Consensus
from swimnomad.nomad.server_core.quorum import breaks_quorum
from swimnomad.nomad.timings import GRACEFUL_TIMEOUT
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import LeaveFinished
from swimnomad.protocol.swim.inputs import Leave

logger = logging.getLogger("swimnomad.nomad")
logger.addHandler(logging.NullHandler())  # Keeps simulations from printing these messages.

HANDOVER_TIME = 2.5
"""Timeout in seconds for a leader to transfer leadership or remove itself.

Both fail without a quorum, and the agent still needs time to notify the gossip pool.
"""
CHANGE_TIME = 5.0
"""Timeout in seconds for self-removal if the server becomes leader while leaving."""
LOOK_INTERVAL = 0.05


class LeaveStep(enum.Enum):
    """The steps of a graceful leave."""

    RECORD = "recording that this server is leaving"
    LEADERSHIP = "transferring leadership"
    GOSSIP = "broadcasting the leave"
    REMOVAL = "waiting for the leader to remove this server from Raft"


class LeaveServices(Protocol):
    """The subset of `Services` that a graceful leave needs."""

    def now(self) -> float:
        """Return the monotonic time in seconds."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`."""
        ...

    async def execute(self, make: Callable[[Operation], SerfInput], /) -> Event:
        """Send a command to the gossip core and return its result."""
        ...

    async def begin_leave_step(self, step: LeaveStep, /) -> None:
        """Report that a step is starting. For `LeaveStep.RECORD`, also perform the step."""
        ...


async def leave(
    own: Address,
    services: LeaveServices,
    consensus: Consensus,
    *,
    transfers: bool = True,
    removal_timeout: float = GRACEFUL_TIMEOUT,
    guards_quorum: bool = True,
) -> bool:
    """Leave Raft and the gossip pool without stopping the agent.

    Args:
        own: This server's Raft address.
        services: Provides the clock and the gossip core.
        consensus: This server's Raft instance.
        transfers: Whether a leader transfers leadership, or only removes itself as Nomad's does.
        removal_timeout: Seconds to wait for the removal (Nomad's raftRemoveGracePeriod).
        guards_quorum: Whether a leader keeps a vote that the others need. Nomad's does not.

    Returns:
        Whether the leave message was broadcast before the timeout.

    Raises:
        OperationError: The gossip core stopped before the leave finished.
    """

    def may_remove_itself() -> bool:
        return consensus.leads and not (guards_quorum and _is_needed(own, consensus))

    logger.info("server starting leave")
    await services.begin_leave_step(LeaveStep.RECORD)
    if consensus.leads and _others_vote(own, consensus):
        await services.begin_leave_step(LeaveStep.LEADERSHIP)
        deadline = services.now() + HANDOVER_TIME
        if transfers:
            await _transfer(consensus, deadline)
        if may_remove_itself():
            await _remove_itself(own, consensus, deadline)
    await services.begin_leave_step(LeaveStep.GOSSIP)
    event = await services.execute(Leave)
    assert isinstance(event, LeaveFinished)
    if not event.heard:
        about = {"error": "timeout while waiting for graceful leave"}
        logger.error("failed to leave Serf cluster", extra={"pairs": about})
    await services.begin_leave_step(LeaveStep.REMOVAL)
    await _wait_for_removal(
        own, services, consensus, services.now() + removal_timeout, may_remove_itself
    )
    return event.heard


def _entry(own: Address, consensus: Consensus) -> RaftPeer | None:
    """Return this server's entry in the Raft configuration, if any."""
    return next((peer for peer in consensus.configuration if peer.address == own), None)


def _others_vote(own: Address, consensus: Consensus) -> bool:
    """Return whether the Raft configuration has any other voter."""
    return any(peer.is_voter and peer.address != own for peer in consensus.configuration)


def _is_needed(own: Address, consensus: Consensus) -> bool:
    """Return whether the other voters would have no quorum without this leader."""
    peer, peers, status = _entry(own, consensus), consensus.configuration, consensus.status
    return peer is not None and breaks_quorum(peer, peer, peers, status, status.lagging)


async def _transfer(consensus: Consensus, deadline: float) -> None:
    try:
        await consensus.transfer_leadership(None, deadline)
    except OperationError as error:
        logger.warning("failed to transfer leadership, leaving Raft anyway: %s", error)


async def _remove_itself(own: Address, consensus: Consensus, deadline: float) -> None:
    peer = _entry(own, consensus)
    if peer is None:
        return
    try:
        await consensus.remove_server(peer.id, deadline)
    except OperationError as error:
        logger.error("failed to remove ourself as raft peer: %s", error)


async def _wait_for_removal(
    own: Address,
    services: LeaveServices,
    consensus: Consensus,
    deadline: float,
    may_remove_itself: Callable[[], bool],
) -> None:
    while _entry(own, consensus) is not None and _others_vote(own, consensus):
        if services.now() >= deadline:
            logger.warning("failed to leave raft configuration gracefully, timeout")
            return
        if may_remove_itself():  # Another leaving server transferred leadership to us.
            await _remove_itself(own, consensus, services.now() + CHANGE_TIME)
        await services.sleep(LOOK_INTERVAL)
