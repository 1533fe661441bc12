"""How Raft stands at one server, for all who only look."""

from __future__ import annotations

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
    """How Raft stands at one server.

    Attributes:
        node: The Raft core; observe it, feed it nothing.
        lead: What this server knows of its own lead.
        applier: Applies entries to the replicated state.
        clock: Of the process.
        protocol: The version of Raft's protocol, for the statistics.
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
        """Whether this server leads its region, and has said so."""
        return self.lead.term is not None and self.node.state is State.LEADER

    @property
    def is_ready(self) -> bool:
        """Whether, as leader, it has applied everything that was committed before."""
        return self.leads and self.lead.is_ready

    @property
    def leader(self) -> Address | None:
        """Where the leader speaks Raft; None if nobody is known to lead."""
        leader = self.node.leader
        return None if leader is None else address_of(leader)

    @property
    def configuration(self) -> tuple[RaftPeer, ...]:
        """The servers that take part, as far as this one knows."""
        return peers_of(self.node.configuration)

    @property
    def status(self) -> RaftStatus:
        """How it stands."""
        stats = self.node.stats(self.clock.now)
        return status_of(stats, self.applier.applied_index, self.protocol)
