"""The voter readiness check, which shows when it is safe to replace the next server."""

from __future__ import annotations

from swimnomad.base.names import Address
from swimnomad.nomad.server_core.view import ConsensusView


def voter_problem(consensus: ConsensusView, address: Address) -> str:
    """Return the reason this server is not an up-to-date voter, or "" if it is."""
    if consensus.leader is None:
        return "no leader"
    # Until it has caught up, a restarted server has the configuration from before its restart.
    status = consensus.status
    if not 0 < status.settled_index <= status.applied_index:
        return "catching up with the leader"
    # Compare addresses, not IDs: the entry of a server that moved has its old address at first.
    if not any(peer.is_voter and peer.address == address for peer in consensus.configuration):
        return "not a voter"
    return ""
