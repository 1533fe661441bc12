"""LZW as Go writes it: least significant bit first, 8-bit literals, codes of 9 to 12 bits.

Each code stands for bytes that occurred before, so repetitions become short. Code 256 clears the
table of such bytes, 257 ends the data. The encoder gives exactly Go's bytes, and the decoder
accepts exactly what Go accepts. Bytes behind the end code are ignored.

Python's standard library has no LZW. Both directions are written for speed: they work on large
integers, not bit by bit, and the encoder does two list lookups for each byte.

Source: Go's compress/lzw, writer.go, reader.go.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from functools import cache
from typing import Final

from swimnomad.base.native import find_native
from swimnomad.errors import MalformedMessage


class ExpandsTooFar(MalformedMessage):
    """Compressed data expands to more than is allowed."""


_CLEAR: Final = 256
_END: Final = 257
_WIDTH_MIN: Final = 9
_WIDTH_MAX: Final = 12
_CODE_LAST: Final = 4095
"""When the counter of codes reaches this the encoder clears the table instead of using it."""

_CODES_PER_TABLE: Final = _CODE_LAST - _END
"""Codes written from one clear to the next."""

_WIDTH_ENDS = tuple((width, (1 << width) - _END) for width in range(_WIDTH_MIN, _WIDTH_MAX + 1))
"""Width, and how many codes after a clear are written in it or a smaller one.

The counter stands at 257 after a clear and grows by one with each code; the width grows when the
counter reaches the next power of two, that is, after the code that made it so.
"""

_LITERALS: tuple[bytes | None, ...] = (*(bytes((byte,)) for byte in range(256)), None, None)
_CHUNK_BYTES: Final = 12
"""Input read at a time: few steps, and the integer stays small."""

_LANE_BITS: Final = 16
"""Bits that a code takes before it is packed."""

_Table = list[list[int]]
"""By a byte, then by the code of the bytes before it: the code of both together, or 0."""
_TABLE_STEP: Final = 512
_spare_tables: Final[list[_Table]] = []
"""Empty tables. A full one takes 8 MB and long to make, so it grows as needed and is used again. A
call takes its table out of this list, so threads never share one."""


native_compress: Callable[[bytes], bytes] | None = find_native("protocol.wire._lzw", "compress")
"""`compress` in C, from `_lzw.c`; None where that was not built."""


def compress(data: bytes) -> bytes:
    """`data` compressed, with the same bytes as Go gives."""
    if native_compress is not None:
        return native_compress(data)
    return _pack(_codes(data, _CODES_PER_TABLE))


def compress_within(data: bytes, size_max: int) -> bytes | None:
    """The same if it has at most `size_max` bytes, else None; stops as soon as that is clear."""
    codes_max = code_count_max(size_max)
    if codes_max < 1 and data:
        return None
    tables = _codes(data, codes_max)
    if sum(map(len, tables)) > codes_max:
        return None
    packed = _pack(tables)
    return packed if len(packed) <= size_max else None


def code_count_max(size: int) -> int:
    """Most codes that may fit into `size` bytes; that many do if they are below 255."""
    return 8 * size // _WIDTH_MIN - 2  # clear and end take one each


def _codes(data: bytes, codes_max: int) -> list[list[int]]:
    """The codes of each table, from one clear to the next.

    If more than `codes_max` are needed the search may end early, with more than that.
    """
    try:
        table = _spare_tables.pop()
    except IndexError:
        table = [[0] * _TABLE_STEP for _ in range(256)]
    tables = _search(data, codes_max, table) if data else [[]]
    _spare_tables.append(table)
    if len(tables[-1]) == _CODES_PER_TABLE:
        tables.append([])
    return tables


def _search(data: bytes, codes_max: int, table: _Table) -> list[list[int]]:
    """Cut `data` into the longest known pieces; each becomes known with the byte behind it."""
    codes: list[int] = []
    tables = [codes]
    rows: _Table = []  # where each of the codes has an entry
    free = _END + 1  # the code that the next new piece gets
    last = _END + min(codes_max, _CODES_PER_TABLE)
    stop = min(last, len(table[0]))
    current = data[0]
    for byte in data[1:]:
        longer = table[byte][current]
        if longer:
            current = longer
            continue
        row = table[byte]
        row[current] = free
        rows.append(row)
        codes.append(current)
        current = byte
        if free == stop:
            if free < last:
                for row in table:
                    row.extend([0] * _TABLE_STEP)
                stop = min(last, stop + _TABLE_STEP)
            elif codes_max < _CODES_PER_TABLE:
                break  # what was not looked at needs one code more at least
            else:
                _clear(rows, codes)
                codes, rows, free = [], [], _END
                tables.append(codes)
        free += 1
    _clear(rows, codes)
    codes.append(current)
    return tables


def _clear(rows: _Table, codes: list[int]) -> None:
    for row, code in zip(rows, codes):  # noqa: B905 - mypyc makes a plain loop of this form only
        row[code] = 0


def _pack(tables: list[list[int]]) -> bytes:
    """The codes as bits, with a clear before each table and the end code after the last."""
    packed: list[bytes] = []
    bits, length = _CLEAR, _WIDTH_MIN
    for table in tables:
        codes = [*table, _END if table is tables[-1] else _CLEAR]
        start = 0
        for width, end in _WIDTH_ENDS:
            if part := codes[start:end]:
                bits |= _side_by_side(part, width) << length
                length += width * len(part)
            start = end
        whole = bits.to_bytes(length // 8 + 1, "little")
        packed.append(whole[:-1])
        bits, length = whole[-1], length % 8
    if length:
        packed.append(bytes((bits,)))
    return b"".join(packed)


def _side_by_side(codes: list[int], width: int) -> int:
    """Codes of `width` bits as one number, the first in its lowest bits.

    They begin 16 bits apart. Each round closes every second gap, all with one shift.
    """
    number = int.from_bytes(struct.pack(f"<{len(codes)}H", *codes), "little")
    for level in range((len(codes) - 1).bit_length()):
        staying = number & _even_lanes(level)
        number = staying | (number ^ staying) >> ((_LANE_BITS - width) << level)
    return number


@cache
def _even_lanes(level: int) -> int:
    """A mask for every second group of 2 ** `level` codes."""
    size = _LANE_BITS // 8 << level
    return int.from_bytes((b"\xff" * size + bytes(size)) * (1 << _WIDTH_MAX - 1 - level), "little")


def decompress_untrusted(data: bytes, limit: int) -> bytes:
    """`data` expanded.

    Raises:
        MalformedMessage: At a code that cannot be, or at an end of input before the end code;
            `ExpandsTooFar` if the result has more than `limit` bytes.
    """
    table = list(_LITERALS)  # what each code means; None for clear and end
    output: list[bytes] = []
    size = 0
    width, threshold = _WIDTH_MIN, 1 << _WIDTH_MIN
    last: bytes | None = None  # what the code before meant; None after a clear or in a full table
    bits = available = position = 0
    while True:
        if available < width:
            chunk = data[position : position + _CHUNK_BYTES]
            bits |= int.from_bytes(chunk, "little") << available
            available += 8 * len(chunk)
            position += _CHUNK_BYTES
            if available < width:
                raise MalformedMessage("unexpected EOF")
        code = bits & (threshold - 1)
        bits >>= width
        available -= width
        if code < len(table):
            piece = table[code]
            if piece is None:
                if code == _END:
                    return b"".join(output)
                table = list(_LITERALS)
                width, threshold, last = _WIDTH_MIN, 1 << _WIDTH_MIN, None
                continue
        elif code == len(table) and last is not None:
            piece = last + last[:1]
        else:
            raise MalformedMessage("lzw: invalid code")
        output.append(piece)
        size += len(piece)
        if size > limit:
            raise ExpandsTooFar(f"expands to more than {limit} bytes")
        if last is not None:
            table.append(last + piece[:1])
        last = piece
        if len(table) >= threshold:
            if width == _WIDTH_MAX:
                last = None  # the table is full: no more entries until it is cleared
            else:
                width += 1
                threshold <<= 1
