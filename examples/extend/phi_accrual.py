"""A rule: phi-accrual (Hayashibara et al., SRDS 2004), with exponentially distributed gaps."""

import math

from swimnomad import Candidates, LocalNode, MessageKind, Peer, Policy


class PhiAccrual(Policy):
    """Suspects a member whose silence has become improbable, instead of after a failed probe."""

    threshold: float = 3.0
    _last: dict[str, float] = {}
    _gap: dict[str, float] = {}

    def on_message(self, node: LocalNode, sender: Peer, kind: MessageKind) -> None:
        if kind in ("ping", "ack"):  # Gossip comes in bursts, which would shorten the mean gap.
            gap = node.now - self._last.get(sender.name, node.now)
            self._gap[sender.name] = 0.9 * self._mean_gap(node, sender) + 0.1 * gap
        self._last[sender.name] = node.now

    def should_suspect(self, node: LocalNode, target: Peer) -> bool:
        return False

    def new_suspects(self, node: LocalNode, candidates: Candidates) -> list[Peer]:
        return [peer for peer in candidates if self._phi(node, peer) > self.threshold]

    def _phi(self, node: LocalNode, peer: Peer) -> float:
        silence = node.now - self._last.setdefault(peer.name, node.now)
        return silence / self._mean_gap(node, peer) / math.log(10)

    def _mean_gap(self, node: LocalNode, peer: Peer) -> float:
        return self._gap.get(peer.name, node.member_count * node.probe_interval / 2)
