"""A rule: probe the member that was heard from least recently."""

import math

from swimnomad import Candidates, LocalNode, MessageKind, Peer, Policy


class LeastRecent(Policy):
    """Spends its probes on the members of which it knows least."""

    _last: dict[str, float] = {}

    def on_message(self, node: LocalNode, sender: Peer, kind: MessageKind) -> None:
        self._last[sender.name] = node.now

    def probe_target(self, node: LocalNode, candidates: Candidates) -> Peer | None:
        target = min(candidates, key=lambda peer: self._last.get(peer.name, -math.inf))
        self._last[target.name] = node.now  # Otherwise a crashed member would get every probe.
        return target
