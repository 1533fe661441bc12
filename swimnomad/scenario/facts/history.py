"""Client requests for reading and writing ACL tokens, and their responses."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal

import msgspec

from swimnomad.base.names import Value
from swimnomad.nomad.timings import HOLD_TIME
from swimnomad.scenario.facts.linearizability import AccessOutcome, KeyAccess

ANSWER_TIME = HOLD_TIME + 3.0
"""A client's timeout in seconds, which is longer than a server waits for a leader."""


class TokenRequest(Value, frozen=True):
    """A request to create the token `name`, to rename or read `accessor`, or to list all."""

    action: Literal["create", "rename", "read", "list"]
    accessor: str = ""
    name: str = ""


class TokenAnswer(Value, frozen=True):
    """A response: the accessor ID of a created token, or the names that were read.

    A missing token has no name. `why` describes a failed or indeterminate outcome.
    """

    outcome: AccessOutcome
    accessor: str = ""
    names: tuple[str, ...] = ()
    why: str = ""


Then = Callable[[TokenAnswer], None]
"""A callback that receives one response. It must not call back into the cluster."""


class Workload(Value, frozen=True):
    """One execution of a `write` step: its position in the file, its `from` and its clients."""

    step: str
    source: str | None
    clients: str
    """The part of its clients' names before the last dot."""
    start: float
    end: float
    agents: tuple[str, ...] = ("*",)
    """The targets through which its clients send their requests."""


class History:
    """The operations of all clients, in order. In-flight operations count as indeterminate."""

    def __init__(self) -> None:
        self.workloads: list[Workload] = []
        self.misdirected: set[tuple[str, float]] = set()
        """The client and time of each request to a stopped node while another one was running."""
        self._registers: dict[int, KeyAccess] = {}
        self._kept: dict[int, KeyAccess] = {}
        self._count = 0

    @property
    def registers(self) -> Sequence[KeyAccess]:
        """The operations on tokens that are written repeatedly."""
        return tuple(self._registers.values())

    @property
    def kept(self) -> Sequence[KeyAccess]:
        """The writes of tokens that are written only once."""
        return tuple(self._kept.values())

    def begin(self, access: KeyAccess, *, is_kept: bool) -> int:
        """Record the start of an operation, and return its number."""
        self._count += 1
        (self._kept if is_kept else self._registers)[self._count] = access
        return self._count

    def end(self, number: int, now: float, outcome: AccessOutcome, **changes: object) -> None:
        """Record the outcome of an operation."""
        kind = self._kept if number in self._kept else self._registers
        kind[number] = msgspec.structs.replace(
            kind[number], returned=now, outcome=outcome, **changes
        )

    def next_name(self, begin: str) -> str:
        """Return an unused token name with this prefix."""
        return f"{begin}-{self._count + 1}"
