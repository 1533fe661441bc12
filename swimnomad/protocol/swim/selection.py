"""Random selection of members, and the decisions through which a policy can replace it.

Source: memberlist v0.5.1, util.go, kRandomNodes.
"""

import random
from collections.abc import Callable, Iterable
from typing import Literal, Protocol

from swimnomad.base.names import Address
from swimnomad.protocol.swim.members import MemberTable, NodeEntry

Accept = Callable[[NodeEntry], bool]
Purpose = Literal["helpers", "gossip_targets", "sync_targets"]
"""What some members are selected for, as the name of a method of `Policy`."""


class Decisions(Protocol):
    """What a node asks its policy, if it has one. `policy.py` describes each question."""

    def select(self, purpose: Purpose, count: int, accept: Accept) -> list[NodeEntry]: ...

    def probe_target(self, in_turn: NodeEntry | None, accept: Accept) -> NodeEntry | None: ...

    def probe_timeout(self, target: NodeEntry, usual: float) -> float: ...

    def should_suspect(self, target: NodeEntry) -> bool: ...

    def new_suspects(self, accept: Accept) -> list[NodeEntry]: ...

    def suspicion_timeouts(self, suspect: NodeEntry) -> tuple[float, ...]:
        """Return the timeout for each number of confirmations; empty for the usual ones."""
        ...

    def on_ack(self, target: NodeEntry, rtt: float) -> None: ...

    def on_messages(self, messages: Iterable[bytes], source: Address) -> None: ...


def select_random(
    table: MemberTable, count: int, accept: Accept, rng: random.Random
) -> list[NodeEntry]:
    """Return up to `count` distinct entries that satisfy `accept`, chosen uniformly at random.

    A small table is searched exhaustively. In a large table, sampling stops after three attempts
    per entry, so that a tick stays cheap when few entries qualify.
    """
    order = table.order
    size = len(order)
    chosen: list[NodeEntry] = []
    # Shuffle small pools instead of sampling. With three members and one possible helper, nine
    # samples would miss it one time in forty (memberlist pull request 350).
    if size <= 3 * count:
        shuffled = list(table)
        rng.shuffle(shuffled)
        for entry in shuffled:
            if len(chosen) == count:
                break
            if accept(entry):
                chosen.append(entry)
        return chosen
    random_float = rng.random
    for _ in range(3 * size):
        if len(chosen) == count:
            break
        # Much cheaper than randrange, whose lack of bias does not matter at these sizes.
        entry = order[int(random_float() * size)]
        if accept(entry) and entry not in chosen:
            chosen.append(entry)
    return chosen
