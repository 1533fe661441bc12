"""Requests of a cluster's clients to write and read ACL tokens, and the answers."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal

import msgspec

from swimnomad.base.names import Value
from swimnomad.nomad.routing.region_leader import HOLD_TIME
from swimnomad.scenario.runtime.linearizability import AccessOutcome, KeyAccess

ANSWER_TIME = HOLD_TIME + 3.0
"""Seconds that a client waits for an answer: longer than a server waits for a leader."""


class TokenRequest(Value, frozen=True):
    """Make a token called `name`, call the one of `accessor` so, read that one, or list all."""

    action: Literal["create", "rename", "read", "list"]
    accessor: str = ""
    name: str = ""


class TokenAnswer(Value, frozen=True):
    """The outcome: the accessor of a token that was made, the names that were read.

    A token that is not there has no name. `why` is for people, where it was not done or nobody
    knows.
    """

    outcome: AccessOutcome
    accessor: str = ""
    names: tuple[str, ...] = ()
    why: str = ""


Then = Callable[[TokenAnswer], None]
"""Called once with an answer; must not call back into the cluster."""


class History:
    """What all clients of a run have done, in order; an access under way counts as unknown."""

    def __init__(self) -> None:
        self._registers: dict[int, KeyAccess] = {}
        self._kept: dict[int, KeyAccess] = {}
        self._count = 0

    @property
    def registers(self) -> Sequence[KeyAccess]:
        """Accesses to tokens that are written again and again."""
        return tuple(self._registers.values())

    @property
    def kept(self) -> Sequence[KeyAccess]:
        """Writes of tokens that are written once."""
        return tuple(self._kept.values())

    def begin(self, access: KeyAccess, *, is_kept: bool) -> int:
        """Note that an access is under way; return its number."""
        self._count += 1
        (self._kept if is_kept else self._registers)[self._count] = access
        return self._count

    def end(self, number: int, now: float, outcome: AccessOutcome, **changes: object) -> None:
        """Note the outcome of a request."""
        kind = self._kept if number in self._kept else self._registers
        kind[number] = msgspec.structs.replace(
            kind[number], returned=now, outcome=outcome, **changes
        )

    def next_name(self, begin: str) -> str:
        """A name that no token has had."""
        return f"{begin}-{self._count + 1}"
