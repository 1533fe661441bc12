"""Detection of client nodes that share a node ID.

A node's ID is stored in its data directory, so a copied disk duplicates it, and the two nodes then
overwrite each other's registrations. The leader notices when the ID of a live node is registered
with a different name, address or secret. The same happens once if a node restarts with a new name
before it is marked down.
"""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.base.texts import printable
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.interfaces.identifiers import key_of
from swimnomad.nomad.state.records import DOWN

REPEAT_INTERVAL = 600.0
"""Minimum seconds between warnings about the same pair of nodes."""
PAIRS_MAX = 1_000
"""Maximum number of reported pairs to track. The table is cleared when it is full."""


class CopiedNodes:
    """A detector that warns about client nodes with the same ID."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._named_at: dict[tuple[str, str, str], float] = {}

    def check(self, known: Node | None, newcomer: Node, now: float) -> None:
        """Warn if a registering node conflicts with `known`, the stored node with its ID."""
        if known is None or known.status == DOWN:
            return
        is_same_place = (known.name, known.http_addr) == (newcomer.name, newcomer.http_addr)
        if is_same_place and known.secret_id == newcomer.secret_id:
            return
        pair = (key_of(known.id), newcomer.name, newcomer.http_addr)
        if now < self._named_at.get(pair, float("-inf")) + REPEAT_INTERVAL:
            return
        if len(self._named_at) >= PAIRS_MAX:
            self._named_at.clear()
        self._named_at[pair] = now
        self._warn(
            f"two client nodes have the same ID: node_id={known.id} first={_place(known)} "
            f"second={_place(newcomer)}; if both are running, delete `client` from the copy's "
            "data directory and restart it"
        )


def _place(node: Node) -> str:
    return printable(f"{node.name}@{node.http_addr or 'unknown'}")
