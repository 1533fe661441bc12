"""Whether a leader can remove a voter, which may be itself, and still have a quorum."""

from collections.abc import Container, Iterable
from typing import Final

from swimnomad.nomad.interfaces.raft_api import RaftPeer, RaftStatus

CONTACT_TIME: Final = 1.0
"""Seconds without a response before a voter is considered unresponsive."""


def breaks_quorum(
    removed: RaftPeer,
    leader: RaftPeer | None,
    peers: Iterable[RaftPeer],
    status: RaftStatus,
    lagging: Container[str],
) -> bool:
    """Return whether a removal would leave too few voters that respond and are not `lagging`.

    The new configuration could then never be committed, and neither could any later entry.
    """
    voters = [peer for peer in peers if peer.is_voter]
    followers = [voter for voter in voters if voter != leader]
    if not removed.is_voter or len(status.voter_contacts) != len(followers):
        return False
    usable = [
        voter
        for voter, contact in zip(followers, status.voter_contacts, strict=True)
        if contact <= CONTACT_TIME + status.contact_slack and voter.id not in lagging
    ]
    return sum(voter != removed for voter in (leader, *usable)) < (len(voters) - 1) // 2 + 1
