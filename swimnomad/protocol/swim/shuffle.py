"""Shuffling long lists, with the same result and the same draws as `random.Random.shuffle`.

Each node shuffles its member table, so 10,000 nodes swap a hundred million entries before the first
ping. The library makes two calls for each swap. Here the random numbers are drawn in bulk, which
takes a quarter of the time.

The method is Fisher-Yates. An index below n is the top bits of a 32-bit word, as many as n has; a
word that gives n or more is skipped. Each swap takes at least one word, so drawing as many words as
there are swaps left never takes one too many from the generator.
"""

from __future__ import annotations

import random
import struct
from typing import Any, Final

_WORD_BITS: Final = 32
_SHORT: Final = 15
"""So many items are left to the library: drawing in bulk does not pay for them."""


def shuffle(items: list[Any], rng: random.Random) -> None:
    """Put `items` into a random order."""
    left = len(items)
    while left > _SHORT:
        bits = left.bit_length()
        count = left - (1 << bits - 1) + 1  # swaps until an index has one bit less
        mask = int.from_bytes(((1 << bits) - 1).to_bytes(4, "little") * count, "little")
        words = rng.getrandbits(_WORD_BITS * count) >> (_WORD_BITS - bits) & mask
        indexes: tuple[int, ...] = struct.unpack(f"<{count}I", words.to_bytes(4 * count, "little"))
        for index in indexes:
            if index < left:
                left -= 1
                items[left], items[index] = items[index], items[left]
    rest = items[:left]
    rng.shuffle(rest)
    items[:left] = rest
