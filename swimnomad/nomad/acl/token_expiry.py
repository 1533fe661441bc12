"""Validation of ACL token lifetimes.

Source: nomad v1.11.3, nomad/structs/acl.go, ACLToken.Canonicalize and ACLToken.Validate.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from swimnomad.base.durations import duration_text
from swimnomad.nomad.api.fields import NANOSECONDS

if TYPE_CHECKING:
    from swimnomad.nomad.api.acl import Token
    from swimnomad.nomad.config.blocks import AclConfig


def with_expiry(token: Token) -> Token:
    """Derive a new token's expiration time from its TTL, unless it is already set."""
    if token.expiration_time_ns or not token.expiration_ttl:
        return token
    time_ns = token.create_time_ns + round(token.expiration_ttl * NANOSECONDS)
    return msgspec.structs.replace(token, expiration_time_ns=time_ns)


def lifetime_problems(token: Token, config: AclConfig) -> list[str]:
    """Validate a new token's lifetime and return any errors."""
    if (ttl := token.expiration_ttl or 0) < 0:
        return [f"token expiration TTL '{duration_text(ttl)}' should not be negative"]
    if not token.expiration_time_ns:
        return []
    lifetime = (token.expiration_time_ns - token.create_time_ns) / NANOSECONDS
    if lifetime < 0:
        return ["expiration time cannot be before create time"]
    if lifetime < config.token_min_expiration_ttl:
        limit = f"less than {duration_text(config.token_min_expiration_ttl)}"
    elif lifetime > config.token_max_expiration_ttl:
        limit = f"more than {duration_text(config.token_max_expiration_ttl)}"
    else:
        return []
    return [f"expiration time cannot be {limit} in the future (was {duration_text(lifetime)})"]


def expiry_update_problems(update: Token, known: Token) -> list[str]:
    """Validate an update and return any errors. The expiry may be omitted but not changed."""
    fields = (
        ("TTL", update.expiration_ttl, known.expiration_ttl),
        ("time", update.expiration_time_ns, known.expiration_time_ns),
    )
    return [f"cannot update expiration {name}" for name, new, old in fields if new and new != old]
