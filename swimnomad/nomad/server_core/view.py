"""A read-only view of one server's Raft state."""

from swimnomad.base.names import Address
from swimnomad.nomad.interfaces.raft_api import (
    RaftPeer,
    RaftStatus,
    address_of,
    peers_of,
    status_of,
)
from swimnomad.nomad.server_core.leader_barrier import LeaderBarrier
from swimnomad.nomad.server_core.operations import ProcessTime
from swimnomad.nomad.state.machine import Applier
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.stats import State


class ConsensusView:
    """A read-only view of one server's Raft state.

    Attributes:
        node: The Raft node. Do not send it inputs.
        lead: This server's leadership state.
        applier: Applies entries to the replicated state.
        clock: The process clock.
        protocol: The Raft protocol version to report in statistics.
    """

    def __init__(
        self,
        node: RaftNode,
        lead: LeaderBarrier,
        applier: Applier,
        clock: ProcessTime,
        protocol: int = 2,
    ) -> None:
        self.node = node
        self.lead = lead
        self.applier = applier
        self.clock = clock
        self.protocol = protocol

    @property
    def leads(self) -> bool:
        """Whether this server is the leader and has announced it."""
        return self.lead.term is not None and self.node.state is State.LEADER

    @property
    def is_ready(self) -> bool:
        """Whether this server is the leader and has applied all previously committed entries."""
        return self.leads and self.lead.is_ready

    @property
    def leader(self) -> Address | None:
        """The leader's Raft address, or None if no leader is known."""
        leader = self.node.leader
        return None if leader is None else address_of(leader)

    @property
    def configuration(self) -> tuple[RaftPeer, ...]:
        """The peers in this server's latest Raft configuration."""
        return peers_of(self.node.configuration)

    @property
    def status(self) -> RaftStatus:
        """The current Raft status."""
        stats = self.node.stats(self.clock.now)
        return status_of(stats, self.applier.applied_index, self.protocol)


def voter_problem(consensus: ConsensusView, node_id: str, address: Address) -> str:
    """Return the reason this server is not an up-to-date voter, or "" if it is."""
    if consensus.leader is None:
        return "no leader"
    # Until it has caught up, a restarted server has the configuration from before its restart.
    status = consensus.status
    if not 0 < status.settled_index <= status.applied_index:
        return "catching up with the leader"
    # After a move, its entry has the old address at first, and another entry may have the new one.
    entries = (RaftPeer(node_id, address), RaftPeer(str(address), address))
    if not any(entry in consensus.configuration for entry in entries):
        return "not a voter"
    return ""
