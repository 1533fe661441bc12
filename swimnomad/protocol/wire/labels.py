"""Labels: a header on each packet and outgoing stream that identifies the pool.

Without labels, reusing an address in another pool can merge the two. A member of the first pool
keeps sending to the address, and each side then adds the other's members.

Source: memberlist v0.5.1, label.go.
"""

from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire.messages import MessageType

LABEL_BYTES_MAX = 255


def label_bytes(label: str) -> bytes:
    """Encode a label as bytes.

    Raises:
        UsageError: If it is longer than 255 bytes.
    """
    raw = label.encode("utf-8", "surrogateescape")
    if len(raw) > LABEL_BYTES_MAX:
        raise UsageError(f"label must be at most {LABEL_BYTES_MAX} bytes, got {len(raw)}")
    return raw


def label_header(label: bytes) -> bytes:
    """Return the header for a label, or empty bytes if the label is empty."""
    return bytes((MessageType.HAS_LABEL, len(label))) + label if label else b""


def strip_label_untrusted(data: bytes) -> tuple[bytes, bytes]:
    """Split the data into its label (empty if there is no header) and the remainder.

    Raises:
        MalformedMessage: If the header is truncated or has an empty label.
    """
    if not data or data[0] != MessageType.HAS_LABEL:
        return b"", data
    if len(data) < 2:
        raise MalformedMessage("label header is cut off")
    end = 2 + data[1]
    if end == 2:
        raise MalformedMessage("label header is empty")
    if len(data) < end:
        raise MalformedMessage("label header is cut off")
    return data[2:end], data[end:]


def check_label_untrusted(found: bytes, configured: bytes, skip_check: bool) -> None:
    """Reject a message whose label belongs to another pool.

    With `skip_check` a proxy has already checked the label and removed it.

    Raises:
        MalformedMessage: If the label is not the expected one.
    """
    if skip_check:
        if found:
            raise MalformedMessage(
                "unexpected label header: inbound label check is skipped", "wrong-label"
            )
    elif found != configured:
        raise MalformedMessage(f"label {found!r} is not ours", "wrong-label")
