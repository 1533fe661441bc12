"""LZW as Go implements it: least significant bit first, 8-bit literals, 9- to 12-bit codes.

Each code represents a byte sequence seen earlier, which shortens repetitions. Code 256 clears the
table and code 257 ends the data. The encoder produces exactly Go's output, and the decoder accepts
exactly what Go accepts. Bytes after the end code are ignored.

Python's standard library has no LZW. Both directions are optimized for speed: they operate on large
integers instead of single bits, and the encoder does two list lookups per byte.

The decoder reads untrusted input, so unlike the encoder it has no version in C.

Source: Go's compress/lzw, writer.go, reader.go.
"""

import struct
from collections.abc import Callable
from functools import cache
from typing import Final

from swimnomad.base.native import find_native
from swimnomad.errors import MalformedMessage


class ExpandsTooFar(MalformedMessage):
    """Compressed data expands beyond the size limit."""


_CLEAR: Final = 256
_END: Final = 257
_WIDTH_MIN: Final = 9
_WIDTH_MAX: Final = 12
_CODE_LAST: Final = 4095
"""The code at which the encoder clears the table instead of adding an entry."""

_CODES_PER_TABLE: Final = _CODE_LAST - _END
"""Number of codes written between two clear codes."""

_WIDTH_ENDS = tuple((width, (1 << width) - _END) for width in range(_WIDTH_MIN, _WIDTH_MAX + 1))
"""Pairs of a code width and the cumulative code count up to which that width is used.

The code counter is 257 after a clear and increases with each code. The width increases after the
code that brings the counter to the next power of two.
"""

_LITERALS: tuple[bytes | None, ...] = (*(bytes((byte,)) for byte in range(256)), None, None)
_CHUNK_BYTES: Final = 12
"""Bytes read per step, a trade-off between loop iterations and bit buffer size."""

_LANE_BITS: Final = 16
"""Bits that each code occupies before packing."""

_Table = list[list[int]]
"""The LZW table: `table[byte][prefix_code]` is the code for the prefix plus that byte, or 0."""
_TABLE_STEP: Final = 512
_spare_tables: Final[list[_Table]] = []
"""A pool of cleared tables. A full table takes 8 MB and is slow to build, so tables grow on demand
and are reused. Each call removes its table from the pool, so threads never share one."""


native_compress: Callable[[bytes], bytes] | None = find_native("protocol.wire._lzw", "compress")
"""The C implementation of `compress` from `_lzw.c`, or None if it was not built."""


def compress(data: bytes) -> bytes:
    """Compress `data`, producing the same bytes as Go."""
    if native_compress is not None:
        return native_compress(data)
    return _pack(_codes(data, _CODES_PER_TABLE))


def compress_within(data: bytes, size_max: int) -> bytes | None:
    """Compress `data`, or return None as soon as the result must exceed `size_max` bytes."""
    codes_max = code_count_max(size_max)
    if codes_max < 1 and data:
        return None
    tables = _codes(data, codes_max)
    if sum(map(len, tables)) > codes_max:
        return None
    packed = _pack(tables)
    return packed if len(packed) <= size_max else None


def code_count_max(size: int) -> int:
    """Return the maximum number of codes that fit in `size` bytes. Exact below 255 codes."""
    return 8 * size // _WIDTH_MIN - 2  # The clear and end codes take one each.


def _codes(data: bytes, codes_max: int) -> list[list[int]]:
    """Return the LZW codes for `data`, as one list per table (from one clear to the next).

    The search may stop early once it has produced more than `codes_max` codes.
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
    """Split `data` into the longest known sequences, adding each plus its next byte to `table`."""
    codes: list[int] = []
    tables = [codes]
    rows: _Table = []  # The table row written for each code, for clearing it later.
    free = _END + 1  # The next unassigned code.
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
                break  # The remaining input needs at least one more code.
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
    """Pack codes into bytes, with a clear code before each table and an end code at the end."""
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
    """Pack codes of `width` bits into one integer, with the first code in the lowest bits.

    The codes start 16 bits apart. Each round closes every second gap with a single shift.
    """
    number = int.from_bytes(struct.pack(f"<{len(codes)}H", *codes), "little")
    for level in range((len(codes) - 1).bit_length()):
        staying = number & _even_lanes(level)
        number = staying | (number ^ staying) >> ((_LANE_BITS - width) << level)
    return number


@cache
def _even_lanes(level: int) -> int:
    """Return a mask that selects every second group of 2 ** `level` codes."""
    size = _LANE_BITS // 8 << level
    return int.from_bytes((b"\xff" * size + bytes(size)) * (1 << _WIDTH_MAX - 1 - level), "little")


def decompress_untrusted(data: bytes, limit: int) -> bytes:
    """Decompress LZW data.

    Raises:
        MalformedMessage: On an invalid code, or if the input ends before the end code.
        ExpandsTooFar: If the result exceeds `limit` bytes.
    """
    table = list(_LITERALS)  # The bytes for each code; None for clear and end.
    output: list[bytes] = []
    size = 0
    width, threshold = _WIDTH_MIN, 1 << _WIDTH_MIN
    last: bytes | None = None  # The previous code's bytes; None after a clear or if full.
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
                last = None  # The table is full: add no entries until it is cleared.
            else:
                width += 1
                threshold <<= 1
