"""Two client nodes with one id: what the leader can tell of them.

The id of a node stands in its data directory. A copied disk takes it along, and then each of the
two nodes overwrites what the other one said of itself. The leader sees a registration under the id
of a node that is up, but with another name or address, or with a secret that is not that node's.
The same is seen once when a node is restarted with a new name before it was taken for down.
"""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.base.texts import printable
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.interfaces.identifiers import key_of
from swimnomad.nomad.state.records import DOWN

REPEAT_INTERVAL = 600.0
"""Seconds after which the log names the same two nodes again."""
PAIRS_MAX = 1_000
"""Pairs that are remembered as named; after that many, all are forgotten."""


class CopiedNodes:
    """Warns of client nodes that share an id."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._named_at: dict[tuple[str, str, str], float] = {}

    def check(self, known: Node | None, newcomer: Node, now: float) -> None:
        """A node registers whose id stands for `known` so far."""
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
            f"second={_place(newcomer)}; if both run, remove the folder client in the data "
            "directory of the copy and restart it"
        )


def _place(node: Node) -> str:
    return printable(f"{node.name}@{node.http_addr or 'unknown'}")
