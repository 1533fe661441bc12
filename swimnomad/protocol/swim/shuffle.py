"""A faster `random.Random.shuffle` for long lists, with identical results and generator state.

Each node shuffles its member table, so 10,000 nodes perform a hundred million swaps before the
first ping. The standard library makes two calls per swap. Generating the random numbers in bulk
takes a quarter of the time.

The algorithm is Fisher-Yates. An index below n is the top `n.bit_length()` bits of a 32-bit word,
and values of n or more are rejected. Each swap consumes at least one word, so generating one word
per remaining swap never advances the generator too far.
"""

import random
import struct
from typing import Any, Final

_WORD_BITS: Final = 32
_SHORT: Final = 15
"""Maximum list length for which the standard library's shuffle is faster."""


def shuffle(items: list[Any], rng: random.Random) -> None:
    """Shuffle `items` in place."""
    left = len(items)
    while left > _SHORT:
        bits = left.bit_length()
        count = left - (1 << bits - 1) + 1  # Swaps until indexes need one bit fewer.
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
