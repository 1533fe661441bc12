"""What a token may do.

Rights have levels: who may write may read. Several policies together allow what the most generous
one does, but whatever one of them denies is denied.

Source: nomad v1.0.4, acl/acl.go.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from swimnomad.base.names import Value
from swimnomad.nomad.api.operations import Right

DENY, READ, WRITE = "deny", "read", "write"


class Rights(Value, frozen=True):
    """All that one token may do. A management token may do everything."""

    allowed: frozenset[Right] = frozenset()

    def allow(self, right: Right) -> bool:
        """Whether that is among it."""
        return right in self.allowed

    @property
    def is_management(self) -> bool:
        """Whether it may do everything."""
        return Right.MANAGEMENT in self.allowed


EVERYTHING: Final = Rights(frozenset(Right))

SECTIONS: Final = ("agent", "node", "operator", "plugin")
"""Sections of a policy whose level gives rights; for namespaces see `capabilities`."""


def combine(policies: Iterable[Mapping[str, str]]) -> Rights:
    """What policies allow together.

    Args:
        policies: The level of each section that a policy has.
    """
    levels: dict[str, set[str]] = {section: set() for section in SECTIONS}
    for policy in policies:
        for section, level in policy.items():
            levels[section].add(level)
    allowed: set[Right] = set()
    for section, found in levels.items():
        if DENY in found:
            continue
        if section == "plugin":
            allowed |= {Right.PLUGIN_LIST} if found & {READ, "list"} else set()
            continue
        if WRITE in found:
            allowed.add(Right(f"{section}:{WRITE}"))
        if WRITE in found or READ in found:
            allowed.add(Right(f"{section}:{READ}"))
    return Rights(frozenset(allowed))
