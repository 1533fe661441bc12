"""Compares two runs with the same seed, and finds the first point at which they differ."""

import re
import zlib
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import NamedTuple

from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.results.result import Result

USUAL_CAUSES = (
    "Usual causes: a random generator or an ID that is made at import time or in C code, such as "
    "NumPy's or OpenSSL's; a set of objects that are hashed by their address; files outside "
    "{data}, which outlast a run; and the real time or a temporary file's name in a message."
)
KEPT_BYTES = 2048
"""How much of each message is kept for display. A checksum stands for the rest."""
SHOWN_BEFORE, SHOWN_AFTER = 30, 40
"""Characters that are shown around the first one that differs."""
_INCIDENTAL = re.compile(rb"(?<=/swimnomad-)\w{8}|(?<= at 0x)[0-9a-fA-F]+")
"""The name of the data directory, and memory addresses, which differ without consequences."""


class Action(NamedTuple):
    """Something that a node's process did, as far as it must be the same in every run."""

    time: float
    node: str
    verb: str
    content: bytes = b""
    checksum: int = 0


CONNECTED, SENT_TCP, SENT_UDP = "connected to", "sent", "sent the UDP packet"
LOGGED = "logged"


@dataclass
class Trace:
    """The messages and output of the user's code in one run."""

    actions: list[Action] = field(default_factory=list)

    def add(self, time: float, node: str, verb: str, content: bytes) -> None:
        """Record an action of a node's process."""
        content = _INCIDENTAL.sub(b"", content)
        self.actions.append(Action(time, node, verb, content[:KEPT_BYTES], zlib.crc32(content)))

    def without_log_text(self) -> Trace:
        """Return a copy that keeps only the time and the node of each log line."""
        return Trace(
            [
                Action(one.time, one.node, LOGGED) if one.verb == LOGGED else one
                for one in self.actions
            ]
        )

    def first_difference(self, other: Trace) -> str:
        """Describe where two runs first differ; return an empty string if they do not."""
        for one, two in zip_longest(self.actions, other.actions):
            if one != two:
                start = _display_start(one.content, two.content) if one and two else 0
                first, second = (_describe(action, start) for action in (one, two))
                rest = f" (they differ after {KEPT_BYTES:,} bytes)" if first == second else ""
                return f"in one run {first}, and in the other {second}{rest}"
        return ""


def _display_start(one: bytes, two: bytes) -> int:
    """Return the position from which to show two contents, just before they differ."""
    differing = (place for place, (a, b) in enumerate(zip_longest(one, two)) if a != b)
    return max(next(differing, 0) - SHOWN_BEFORE, 0)


def _describe(action: Action | None, start: int) -> str:
    if action is None:
        return "nothing more happened"
    end = start + SHOWN_BEFORE + SHOWN_AFTER
    # A secret is recognised only as a whole.
    text = redact(action.content.decode("latin-1"), of_program=True)
    shown = f"{'…' if start else ''}{text[start:end]}{'…' if text[end:] else ''}"
    return printable(f"{action.node} {action.verb} {shown!r} at {action.time:.6f} s")


def repeat_check(first: tuple[Result, Trace], second: tuple[Result, Trace]) -> CheckResult:
    """Return the check that two runs with one seed were the same."""
    (one, trace), (two, other_trace) = first, second
    fields = [
        name
        for name in ("cluster_seconds", "journal_sha256", "passed", "messages", "bytes")
        if getattr(one, name) != getattr(two, name)
    ]
    difference = trace.first_difference(other_trace)
    if not difference and fields:
        difference = f"the results differ in {fields[0]}"
    same = "the same messages and output" if trace.actions else "the same journal"
    measured = difference or f"a second run had {same}"
    return CheckResult("repeatable", not difference, "the same seed gives the same run", measured)
