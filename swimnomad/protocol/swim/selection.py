"""Random selection of members.

Source: memberlist v0.5.1, util.go, kRandomNodes.
"""

import random
from collections.abc import Callable

from swimnomad.protocol.swim.members import MemberTable, NodeEntry


def select_random(
    table: MemberTable, count: int, accept: Callable[[NodeEntry], bool], rng: random.Random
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
