"""The results of applying a command, which are the same on every server."""

from __future__ import annotations

from swimnomad.base.names import Value
from swimnomad.nomad.api.acl import Token


class Written(Value, frozen=True):
    """The command changed the state at `index`. `tokens` are the tokens that it stored."""

    index: int
    tokens: tuple[Token, ...] = ()


class Unchanged(Value, frozen=True):
    """The command's condition was not met, so nothing changed."""


class Refused(Value, frozen=True):
    """The command was rejected, so nothing changed.

    `text` is Nomad's error message, and `code` is its HTTP status, if any.
    """

    text: str
    code: int | None = None


Outcome = Written | Unchanged | Refused
