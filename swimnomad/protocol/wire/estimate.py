"""Lower bounds on the number of LZW codes in a short message, computed without compressing it.

Most packets are pings and acks, which do not shrink. memberlist compresses them anyway and discards
the result, which in Python would dominate the cost of sending. These are true lower bounds, so
skipping compression because of them never changes the packet.

Source: Go's compress/lzw, writer.go.
"""

import struct
from functools import lru_cache
from itertools import islice

from swimnomad.protocol.wire.codec import NUMBER_KEY
from swimnomad.protocol.wire.dialect import pack

_TAIL_START = pack("SourceAddr")[:1]


@lru_cache(maxsize=512)
def _pairs(length: int) -> tuple[struct.Struct, struct.Struct]:
    """Return structs that unpack the byte pairs at even and at odd offsets as integers."""
    return struct.Struct(f"={length // 2}H"), struct.Struct(f"={(length - 1) // 2}H")


def codes_min(message: bytes) -> int:
    """Return a lower bound on the LZW codes: the number of distinct byte pairs plus one.

    A code covers several bytes only if every adjacent pair in them has occurred before. The first
    occurrence of each pair therefore costs a code, and one more code ends the message.
    """
    even, odd = _pairs(len(message))
    return len({*even.unpack_from(message), *odd.unpack_from(message, 1)}) + 1


def ping_codes(head: bytes, sequence: int, tail: bytes) -> int:
    """Return the exact number of LZW codes for a ping, or 0 if it cannot be determined cheaply.

    A ping consists of the target's name, a sequence number and the sender's address. Heads and
    tails recur in thousands of combinations, so each is analysed once and cached. The results can
    be combined if the number shares no byte pair with the rest. No code then spans its boundaries,
    and the tail's cost depends only on which of its substrings the head added to the table.

    Args:
        head: The bytes before the sequence number.
        sequence: The sequence number.
        tail: The bytes after the sequence number.
    """
    before, behind = _head(head), _tail(tail)
    codes, pairs = _number(sequence)
    if codes and before.codes and pairs.isdisjoint(before.pairs) and pairs.isdisjoint(behind.pairs):
        return before.codes + codes + behind.codes_after(before)
    return 0


@lru_cache(maxsize=4096)
def _number(sequence: int) -> tuple[int, frozenset[bytes]]:
    """Return a sequence number's code count (0 if a pair repeats) and its byte pairs."""
    number = pack(sequence)
    text = NUMBER_KEY[-1:] + number + _TAIL_START
    pairs = _pairs_of(text)
    return len(number) if len(pairs) == len(text) - 1 else 0, pairs


def _pairs_of(text: bytes) -> frozenset[bytes]:
    return frozenset(text[place : place + 2] for place in range(len(text) - 1))


def _parse(text: bytes, table: set[bytes]) -> int:
    """Return the number of LZW codes for `text`, adding its new substrings to `table`."""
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
"""Bit positions in `_Head.pieces` of the substrings that ping heads add to the LZW table."""
_PIECES_MAX = 1024


class _Head:
    """The part of a ping before the sequence number, with its code count and table entries."""

    __slots__ = ("codes", "pairs", "pieces")

    def __init__(self, text: bytes) -> None:
        table: set[bytes] = set()
        self.codes = _parse(text, table)
        self.pairs = _pairs_of(text)
        self.pieces = 0
        if len(_pieces) + len(table) > _PIECES_MAX:
            self.codes = 0  # Random-looking names are not worth the memory.
            return
        for piece in sorted(table):
            self.pieces |= 1 << _pieces.setdefault(piece, len(_pieces))


class _Tail:
    """The part of a ping after the sequence number."""

    __slots__ = ("_codes", "_found", "_pieces", "_seen", "_text", "pairs")

    def __init__(self, text: bytes) -> None:
        self._text = text
        self._codes: dict[int, int] = {}
        """Cached code counts, keyed by the set of tail substrings already in the table."""
        self._pieces = 0
        """Bit mask of the first `_seen` known substrings that occur in this tail."""
        self._found: list[tuple[int, bytes]] = []
        """The known substrings that occur in this tail, each with its bit."""
        self._seen = 0
        self.pairs = _pairs_of(text)

    def codes_after(self, head: _Head) -> int:
        """Return the number of LZW codes for this tail when it follows `head`."""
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
