"""Reads the frames of a pcap or pcapng file.

dpkt's readers are not used. They ignore that a file is cut, apply the first interface's link type
and clock to all interfaces, and reject a comment that is not UTF-8.

Source: the IETF drafts draft-ietf-opsawg-pcap and draft-ietf-opsawg-pcapng.
"""

import struct
from collections.abc import Iterator
from io import BufferedReader
from typing import Final, NamedTuple

import dpkt
from dpkt import pcap, pcapng

from swimnomad.base.names import host_of_ip
from swimnomad.base.prose import plural
from swimnomad.base.texts import is_truncated
from swimnomad.base.values import Value
from swimnomad.errors import UsageError

APPLICATION: Final = "swimnomad"
"""The first word of the application's name in a file that `run --pcap` has written."""
NAME_BLOCK: Final = 4
"""The type of a Name Resolution Block."""
BLOCK_BYTES_MAX: Final = 16 * 1024 * 1024
"""The limit for a frame or a block, which is also Wireshark's."""
_BILLION: Final = 10**9
_SECTION: Final = pcapng.PCAPNG_BT_SHB.to_bytes(4)
_PACKET_HEADERS: Final = {pcapng.PCAPNG_BT_EPB: "8xIIII4x", pcapng.PCAPNG_BT_PB: "8xH2xIII4x"}
"""The layout of each packet block: the interface, two halves of the time, and the data's size."""


class Frame(Value, frozen=True, gc=False):
    """What an interface has captured of one packet. `time` counts from the capture's start."""

    time: float
    interface: int
    link_type: int
    data: bytes


class NodeName(NamedTuple):
    """The simulated node that has an IP address from here on, and its name as a member."""

    host: str
    node: str
    member: str


class _Interface(NamedTuple):
    link_type: int
    ticks_per_second: int
    offset_seconds: int = 0


def is_capture(file: BufferedReader) -> bool:
    """Return whether a file starts like a capture. Nothing is consumed."""
    magic = file.peek(4)[:4]
    return magic == _SECTION or int.from_bytes(magic) in pcap.MAGIC_TO_PKT_HDR


class CaptureFile:
    """Iterates over the frames and names in a file for which `is_capture` is true.

    Iteration raises `UsageError` at a damaged record, because the next one cannot be found.

    Attributes:
        start: The Unix time of the first frame in nanoseconds; 0 for a simulated run.
        cut: A notice if the file ends within a record, as it does while tcpdump is running.
    """

    def __init__(self, file: BufferedReader) -> None:
        self._file = file
        self._frames = 0
        self._interfaces: list[_Interface] = []
        self._is_simulated = False
        self.start: int | None = None
        self.cut = ""

    def __iter__(self) -> Iterator[Frame | NodeName]:
        try:
            yield from self._pcapng() if self._file.peek(4)[:4] == _SECTION else self._pcap()
            if is_truncated(self._file):
                raise _Cut
        except _Cut:
            self.cut = f"the capture is truncated after {plural(self._frames, 'frame')}"
        except (dpkt.Error, struct.error, ValueError) as error:
            place = f"the capture is damaged after {plural(self._frames, 'frame')}"
            raise UsageError(f"{place}: {str(error) or 'a block is too short'}") from None

    def _read(self, size: int) -> bytes:
        if not 0 <= size <= BLOCK_BYTES_MAX:
            raise ValueError("a record has an impossible length")
        data = self._file.read(size)
        if len(data) < size:
            raise _Cut
        return data

    def _headers(self, size: int) -> Iterator[bytes]:
        """Yield the first bytes of each record. The caller reads the rest of the record."""
        # `peek` could find the end of the file too, but copies the whole buffer each time.
        while data := self._file.read(size):
            if len(data) < size:
                raise _Cut
            yield data

    def _frame(self, interface: int, ticks: int, data: bytes) -> Frame:
        if interface >= len(self._interfaces):
            raise ValueError(f"interface {interface} is not described")
        link_type, ticks_per_second, offset_seconds = self._interfaces[interface]
        time = ticks * _BILLION // ticks_per_second + offset_seconds * _BILLION
        if not 0 <= time < 2**63:
            raise ValueError("a frame has an impossible time")
        if self.start is None:
            self.start = 0 if self._is_simulated else time
        self._frames += 1
        return Frame((time - self.start) / _BILLION, interface, link_type, data)

    def _pcap(self) -> Iterator[Frame]:
        data = self._read(pcap.FileHdr.__hdr_len__)
        record = pcap.MAGIC_TO_PKT_HDR[int.from_bytes(data[:4])]
        header = (pcap.LEFileHdr if record.__hdr_fmt__[0] == "<" else pcap.FileHdr)(data)
        ticks_per_second = _BILLION if header.magic == pcap.TCPDUMP_MAGIC_NANO else 10**6
        # The upper bits of the field say whether frames end with a checksum.
        self._interfaces = [_Interface(header.linktype & 0xFFFF, ticks_per_second)]
        layout = struct.Struct(record.__hdr_fmt__)
        for data in self._headers(layout.size):
            seconds, ticks, size, *_ = layout.unpack(data)
            yield self._frame(0, seconds * ticks_per_second + ticks, self._read(size))

    def _pcapng(self) -> Iterator[Frame | NodeName]:
        order = "<"
        for head in self._headers(12):
            if head.startswith(_SECTION):
                order = ">" if int.from_bytes(head[8:]) == pcapng.BYTE_ORDER_MAGIC else "<"
            kind, size = struct.unpack_from(f"{order}II", head)
            data = head + self._read(size - len(head))
            if data[-4:] != data[4:8]:
                raise ValueError("the two lengths of a block differ")
            if header := _PACKET_HEADERS.get(kind):
                interface, high, low, captured = struct.unpack_from(order + header, data)
                if len(frame := data[28:-4][:captured]) < captured:
                    raise ValueError("a frame is longer than its block")
                yield self._frame(interface, high << 32 | low, frame)
            elif kind == pcapng.PCAPNG_BT_SHB:
                if struct.unpack_from(f"{order}8xIH", data) != (pcapng.BYTE_ORDER_MAGIC, 1):
                    raise ValueError("a section has an unknown byte order or version")
                application = _options(data[24:], order).get(pcapng.PCAPNG_OPT_SHB_USERAPPL, b"")
                self._is_simulated = application.startswith(f"{APPLICATION} ".encode())
                self._interfaces = []
            elif kind == pcapng.PCAPNG_BT_IDB:
                self._interfaces.append(_interface_of(data, order))
            elif kind == pcapng.PCAPNG_BT_SPB:
                raise UsageError("the capture has no timestamps: it uses Simple Packet Blocks")
            elif kind == NAME_BLOCK and self._is_simulated:  # Other files have names from DNS.
                yield _node_name(data, order)


class _Cut(Exception):
    """The file ends within a record."""


def _options(data: bytes, order: str) -> dict[int, bytes]:
    """Return the options with which a block ends, by their codes."""
    options, start = {}, 0
    while start < len(data) - 4:
        code, size = struct.unpack_from(f"{order}HH", data, start)
        options[code] = data[start + 4 : start + 4 + size]
        start += 4 + size + -size % 4
    return options


def _interface_of(block: bytes, order: str) -> _Interface:
    (link_type,) = struct.unpack_from(f"{order}8xH", block)
    options = _options(block[16:], order)
    resolution = (options.get(pcapng.PCAPNG_OPT_IF_TSRESOL) or b"\x06")[0]
    base = 2 if resolution & 0x80 else 10
    (offset,) = struct.unpack(f"{order}q", options.get(pcapng.PCAPNG_OPT_IF_TSOFFSET) or bytes(8))
    return _Interface(link_type, base ** (resolution & 0x7F), offset)


def _node_name(block: bytes, order: str) -> NodeName:
    """Parse the one record that `export.py` writes: an IPv4 address and its names."""
    (size,) = struct.unpack_from(f"{order}H", block, 10)
    (ip,) = struct.unpack_from("4s", block, 12)
    names = block[16 : 12 + size].decode().rstrip("\0").split("\0")
    return NodeName(host_of_ip(ip), node=names[-1], member=names[0])
