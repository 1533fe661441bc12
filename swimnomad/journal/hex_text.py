"""The text of bytes in a journal: hexadecimal, with `(N)` for a run of N zero bytes.

A simulated application's updates and state are zeros after a short header. Written out, they would
be nearly all of its journal.
"""

import re
from functools import lru_cache
from typing import Final

RUN_MIN: Final = 32
"""The length from which a run of zero bytes is abbreviated."""
ZEROS_MAX: Final = 1 << 30
"""The most zero bytes that the runs of one text may stand for."""
PATTERN: Final = r"^([0-9a-f]{2}|\([0-9]+\))*$"

_RUN_START: Final = bytes(RUN_MIN)
_RUN: Final = re.compile(b"(%s\0*)" % _RUN_START)
_ABBREVIATION: Final = re.compile(r"\(([0-9]{1,10})\)")
_PACKET_BYTES_MAX: Final = 4096


def to_text(data: bytes) -> str:
    """Return the text of some bytes."""
    if _RUN_START not in data:
        return data.hex()
    return _abbreviated_packet(data) if len(data) <= _PACKET_BYTES_MAX else _abbreviated(data)


def _abbreviated(data: bytes) -> str:
    parts = _RUN.split(data)
    texts = [f"({len(part)})" if place % 2 else part.hex() for place, part in enumerate(parts)]
    return "".join(texts)


# A packet is written again when it arrives, and gossip sends the same one to several nodes.
_abbreviated_packet: Final = lru_cache(maxsize=1024)(_abbreviated)


def from_text(text: str) -> bytes:
    """Return the bytes that `to_text` has written.

    Raises:
        ValueError: If the text is invalid.
    """
    return bytes.fromhex(written_out(text))


def written_out(text: str) -> str:
    """Return a text with its runs of zero bytes in hexadecimal, as formats before 11 have them.

    Raises:
        ValueError: If they exceed `ZEROS_MAX`.
    """
    if sum(map(int, _ABBREVIATION.findall(text))) > ZEROS_MAX:
        raise ValueError(f"more than {ZEROS_MAX:,} zero bytes")
    return _ABBREVIATION.sub(lambda run: "00" * int(run[1]), text)
