"""A rule: do not accuse a member from which anything has arrived recently (dotnet/orleans#9978)."""

import math

from swimnomad import LocalNode, MessageKind, Peer, Policy, Seconds


class HeardRecently(Policy):
    """Takes any message as a sign of life, which outweighs a failed probe."""

    window: Seconds = 10.0
    _last: dict[str, float] = {}

    def on_message(self, node: LocalNode, sender: Peer, kind: MessageKind) -> None:
        self._last[sender.name] = node.now

    def should_suspect(self, node: LocalNode, target: Peer) -> bool:
        return node.now - self._last.get(target.name, -math.inf) > self.window

    def extra_delay(self, nodes: int, probe_interval: float) -> float:
        return self.window
