"""A rule: the probe's timeout follows the measured RTT of its target."""

from swimnomad import LocalNode, Peer, Policy, Seconds


class MeasuredTimeout(Policy):
    """Asks helpers once an ack is much later than that member's earlier ones."""

    factor: float = 3.0
    shortest: Seconds = 0.02
    _rtt: dict[str, float] = {}

    def on_ack(self, node: LocalNode, target: Peer, rtt: float) -> None:
        self._rtt[target.name] = 0.75 * self._rtt.get(target.name, rtt) + 0.25 * rtt

    def probe_timeout(self, node: LocalNode, target: Peer) -> float:
        if target.name not in self._rtt:
            return super().probe_timeout(node, target)
        timeout = max(self.factor * self._rtt[target.name], self.shortest)
        return min(timeout, 0.8 * node.probe_interval)

    def extra_delay(self, nodes: int, probe_interval: float) -> float:
        return 0.0  # A probe still ends after the probe interval.
