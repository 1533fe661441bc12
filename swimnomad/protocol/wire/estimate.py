"""Lower bounds for the number of LZW codes of a short message, found without compressing it.

Most datagrams are pings and acks, which compression does not make shorter. memberlist tries and
drops the result; here that would be the most expensive part of sending. The stream never has fewer
codes than these bounds say, so skipping an attempt because of them gives the same datagram.

Source: Go's compress/lzw, writer.go.
"""

from __future__ import annotations

import struct
from functools import lru_cache
from itertools import islice

from swimnomad.protocol.wire.codec import NUMBER_KEY
from swimnomad.protocol.wire.dialect import pack

_TAIL_START = pack("SourceAddr")[:1]


@lru_cache(maxsize=512)
def _pairs(length: int) -> tuple[struct.Struct, struct.Struct]:
    """Neighbours from even and from odd positions of `length` bytes, as numbers."""
    return struct.Struct(f"={length // 2}H"), struct.Struct(f"={(length - 1) // 2}H")


def codes_min(message: bytes) -> int:
    """A lower bound: the number of distinct pairs of neighbouring bytes, plus one.

    A code stands for several bytes only if every pair among them occurred before. So each pair
    costs a code at its first place, and there is one code more at the end.
    """
    even, odd = _pairs(len(message))
    return len({*even.unpack_from(message), *odd.unpack_from(message, 1)}) + 1


def ping_codes(head: bytes, sequence: int, tail: bytes) -> int:
    """The exact number of codes of a ping, or 0 if this cannot tell.

    A ping is the target's name, a number and the sender's address. The first and the last part
    come back in thousands of combinations, so what can be known about each of them is kept. They
    can be put together if the number has no pair of neighbours in common with the rest: then no
    code spans its edges, and the last part only depends on which of its pieces the first part has
    put into the table.

    Args:
        head: What stands before the number.
        sequence: The number.
        tail: What stands behind it.
    """
    before, behind = _head(head), _tail(tail)
    codes, pairs = _number(sequence)
    if codes and before.codes and pairs.isdisjoint(before.pairs) and pairs.isdisjoint(behind.pairs):
        return before.codes + codes + behind.codes_after(before)
    return 0


@lru_cache(maxsize=4096)
def _number(sequence: int) -> tuple[int, frozenset[bytes]]:
    """The codes of a number, and the pairs in it and at its edges; 0 if one occurs twice."""
    number = pack(sequence)
    text = NUMBER_KEY[-1:] + number + _TAIL_START
    pairs = _pairs_of(text)
    return len(number) if len(pairs) == len(text) - 1 else 0, pairs


def _pairs_of(text: bytes) -> frozenset[bytes]:
    return frozenset(text[place : place + 2] for place in range(len(text) - 1))


def _parse(text: bytes, table: set[bytes]) -> int:
    """The number of codes of `text`; adds the pieces that they put into the table."""
    codes = 1
    current = text[:1]
    for place in range(1, len(text)):
        longer = current + text[place : place + 1]
        if longer in table:
            current = longer
        else:
            table.add(longer)
            codes += 1
            current = text[place : place + 1]
    return codes


_pieces: dict[bytes, int] = {}
"""What the first parts of pings have put into the table, by number: bits of `_Head.pieces`."""
_PIECES_MAX = 1024


class _Head:
    """What stands before the number: its codes, and the pieces that the table has from it."""

    __slots__ = ("codes", "pairs", "pieces")

    def __init__(self, text: bytes) -> None:
        table: set[bytes] = set()
        self.codes = _parse(text, table)
        self.pairs = _pairs_of(text)
        self.pieces = 0
        if len(_pieces) + len(table) > _PIECES_MAX:
            self.codes = 0  # names like noise: they are not worth the memory
            return
        for piece in sorted(table):
            self.pieces |= 1 << _pieces.setdefault(piece, len(_pieces))


class _Tail:
    """What stands behind the number."""

    __slots__ = ("_codes", "_found", "_pieces", "_seen", "_text", "pairs")

    def __init__(self, text: bytes) -> None:
        self._text = text
        self._codes: dict[int, int] = {}
        """By the pieces in it that the table had before, which are few different ones."""
        self._pieces = 0
        """Which of the first `_seen` pieces of all are in it."""
        self._found: list[tuple[int, bytes]] = []
        """The same pieces one by one, each with its bit."""
        self._seen = 0
        self.pairs = _pairs_of(text)

    def codes_after(self, head: _Head) -> int:
        """The number of codes that this part takes behind that one."""
        if self._seen < len(_pieces):
            self._look_for_pieces()
        known = head.pieces & self._pieces
        codes = self._codes.get(known)
        if codes is None:
            if len(self._codes) >= _KNOWN_MAX:
                self._codes.clear()
            table = {piece for bit, piece in self._found if known & bit}
            codes = self._codes[known] = _parse(self._text, table)
        return codes

    def _look_for_pieces(self) -> None:
        for piece, number in islice(_pieces.items(), self._seen, None):
            if piece in self._text:
                self._pieces |= 1 << number
                self._found.append((1 << number, piece))
        self._seen = len(_pieces)


_KNOWN_MAX = 64
_head = lru_cache(maxsize=8192)(_Head)
_tail = lru_cache(maxsize=8192)(_Tail)
