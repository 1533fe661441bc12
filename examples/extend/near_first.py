"""A rule: gossip mostly within the zone."""

from swimnomad import Candidates, LocalNode, Peer, Policy


class NearFirst(Policy):
    """Sends each round of gossip to `far` members of other zones, and the rest to its own."""

    far: int = 1

    def gossip_targets(self, node: LocalNode, candidates: Candidates, count: int) -> list[Peer]:
        near = candidates.where(lambda peer: peer.zone == node.zone).sample(count - self.far)
        return near + candidates.where(lambda peer: peer.zone != node.zone).sample(self.far)
