"""The permissions of an ACL token.

Write access implies read access. When policies are combined, the most permissive one wins, except
that `deny` overrides everything else.

Source: nomad v1.0.4, acl/acl.go.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from swimnomad.base.values import Value
from swimnomad.nomad.api.operations import Right

DENY, READ, WRITE = "deny", "read", "write"


class Rights(Value, frozen=True):
    """The set of permissions that a token grants. A management token has all of them."""

    allowed: frozenset[Right] = frozenset()

    def allow(self, right: Right) -> bool:
        """Return whether this permission is granted."""
        return right in self.allowed

    @property
    def is_management(self) -> bool:
        """Whether these are management token permissions."""
        return Right.MANAGEMENT in self.allowed


EVERYTHING: Final = Rights(frozenset(Right))

SECTIONS: Final = ("agent", "node", "operator", "plugin")
"""Policy sections whose level grants permissions. For namespaces, see `capabilities`."""


def combine(policies: Iterable[Mapping[str, str]]) -> Rights:
    """Return the combined permissions of several policies.

    Args:
        policies: For each policy, a mapping from section name to policy level.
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
