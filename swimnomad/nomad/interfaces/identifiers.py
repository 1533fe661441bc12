"""UUID validation and comparison. As in Nomad, hyphens and case are ignored.

Source: hashicorp/go-memdb, index.go, UUIDFieldIndex.
"""

import random
import re

UUID_LENGTH = 36
_CANONICAL = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")


def uuid_problem(text: str) -> str:
    """Return Nomad's error message for an invalid UUID, or an empty string if it is valid."""
    if _CANONICAL.fullmatch(text):  # Fast path: every server checks the IDs of every write.
        return ""
    if len(text.encode("utf-8", "surrogateescape")) != UUID_LENGTH:
        return "UUID must be 36 characters"
    return _problem(text)


def prefix_problem(text: str) -> str:
    """Return Nomad's error message for an invalid UUID prefix, or "" if it is valid."""
    length = len(text.encode("utf-8", "surrogateescape"))
    if length > UUID_LENGTH:
        return f"Invalid UUID length. UUID have 36 characters; got {length}"
    return _problem(text)


def _problem(text: str) -> str:
    if (hyphens := text.count("-")) > 4:
        return f'UUID should have maximum of 4 "-"; got {hyphens}'
    digits = text.replace("-", "")
    if len(digits) % 2:
        return "Input (without hyphens) must be even length"
    if wrong := re.search(r"[^0-9a-fA-F]", digits):
        shown = wrong[0] if wrong[0].isprintable() else ""
        return f"Invalid UUID: encoding/hex: invalid byte: U+{ord(wrong[0]):04X} '{shown}'"
    return ""


def key_of(text: str) -> str:
    """Normalize a UUID or UUID prefix for comparison and sorting."""
    return text.replace("-", "").lower()


def uuid_of(rng: random.Random) -> str:
    """Generate a UUID from `rng`. It is only unpredictable if `rng` is."""
    digits = f"{rng.getrandbits(128):032x}"
    return "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))
