"""ACL policies and tokens, and the operations on them.

Source: nomad v1.0.4, nomad/structs/structs.go, nomad/acl_endpoint.go.
"""

import hashlib
from collections.abc import Mapping
from typing import Annotated

import msgspec

from swimnomad.nomad.api.fields import (
    CLEAN,
    LATER,
    NANOSECONDS,
    OPTIONAL,
    ApiRecord,
    Clean,
    Duration,
    Index,
    Named,
    TimeNs,
    one_of,
)
from swimnomad.nomad.api.operations import Answered, Read, Right, Write, operation


def _digest(*parts: str) -> bytes:
    digest = hashlib.blake2b(digest_size=32)
    for part in parts:
        digest.update(part.encode("utf-8", "surrogatepass"))
    return digest.digest()


class ListedPolicy(ApiRecord, frozen=True, kw_only=True):
    """An ACL policy summary, as returned by list operations."""

    name: Clean = ""
    description: Clean = ""
    hash: bytes = b""
    create_index: Index = 0
    modify_index: Index = 0


class Policy(ApiRecord, frozen=True, kw_only=True):
    """An ACL policy: a named set of rules."""

    name: Clean = ""
    description: Clean = ""
    rules: Clean = ""
    hash: bytes = b""
    create_index: Index = 0
    modify_index: Index = 0

    def hashed(self) -> Policy:
        """Return a copy with `hash` computed from the policy's contents."""
        digest = _digest(self.name, self.description, self.rules)
        return msgspec.structs.replace(self, hash=digest)


_TokenType = Annotated[str, one_of(CLEAN, ["client", "management"])]
_ExpirationTime = Annotated[TimeNs | None, Named("ExpirationTime"), LATER, OPTIONAL]


class ListedToken(ApiRecord, frozen=True, kw_only=True):
    """An ACL token summary without the secret, as returned by list operations."""

    accessor_id: Clean = ""
    name: Clean = ""
    type: _TokenType = ""
    policies: tuple[Clean, ...] | None = None
    is_global: Annotated[bool, Named("Global")] = False
    hash: bytes = b""
    create_time_ns: Annotated[TimeNs, Named("CreateTime")] = 0
    create_index: Index = 0
    modify_index: Index = 0
    expiration_time_ns: _ExpirationTime = None


class Token(ApiRecord, frozen=True, kw_only=True):
    """An ACL token: a secret that grants a set of policies, or full access (`management`).

    `expiration_ttl` is the requested lifetime; expiry is determined by `expiration_time_ns` alone.
    """

    accessor_id: Clean = ""
    secret_id: Clean = ""
    name: Clean = ""
    type: _TokenType = ""
    policies: tuple[Clean, ...] | None = None
    is_global: Annotated[bool, Named("Global")] = False
    hash: bytes = b""
    create_time_ns: Annotated[TimeNs, Named("CreateTime")] = 0
    create_index: Index = 0
    modify_index: Index = 0
    expiration_time_ns: _ExpirationTime = None
    expiration_ttl: Annotated[Duration | None, LATER, OPTIONAL] = None

    def is_expired(self, wall_time: float) -> bool:
        """Return whether the token has expired at this Unix time."""
        return 0 < (self.expiration_time_ns or 0) <= wall_time * NANOSECONDS

    def hashed(self) -> Token:
        """Return a copy with `hash` computed from the token's contents."""
        reach = "global" if self.is_global else "local"
        digest = _digest(self.name, self.type, *(self.policies or ()), reach)
        return msgspec.structs.replace(self, hash=digest)


class WrittenAt(ApiRecord, frozen=True, kw_only=True):
    """The Raft index at which a write was applied."""

    index: int = 0


class TokensWritten(WrittenAt, frozen=True, kw_only=True):
    """The tokens as stored, including any generated secrets."""

    tokens: tuple[Token, ...] | None = None


@operation("ACL.Bootstrap", None)
class ACLBootstrap(Write[TokensWritten], frozen=True, kw_only=True):
    """Create the initial management token."""

    token_: Annotated[None, Named("Token")] = None
    reset_index: int = 0
    secret_id: Annotated[Clean, Named("BootstrapSecret"), LATER] = ""


@operation("ACL.UpsertPolicies", Right.MANAGEMENT)
class ACLUpsertPolicies(Write[WrittenAt], frozen=True, kw_only=True):
    """Create or update policies."""

    policies: tuple[Policy, ...] | None = None


@operation("ACL.DeletePolicies", Right.MANAGEMENT)
class ACLDeletePolicies(Write[WrittenAt], frozen=True, kw_only=True):
    """Delete policies."""

    names: tuple[str, ...] | None = None


class PolicyFound(Answered, frozen=True, kw_only=True):
    """The requested policy, or None if it does not exist."""

    policy: Policy | None = None


# Read access depends on the caller's own token and policies, so the handlers check it.


@operation("ACL.GetPolicy", None)
class ACLGetPolicy(Read[PolicyFound], frozen=True, kw_only=True):
    """Read a policy."""

    name: str = ""


class PoliciesFound(Answered, frozen=True, kw_only=True):
    """The requested policies that exist, by name."""

    policies: Mapping[str, Policy] | None = None


@operation("ACL.GetPolicies", None)
class ACLGetPolicies(Read[PoliciesFound], frozen=True, kw_only=True):
    """Read several policies by name."""

    names: tuple[str, ...] | None = None


class PoliciesListed(Answered, frozen=True, kw_only=True):
    """Policies, sorted by name."""

    policies: tuple[ListedPolicy, ...] = ()


@operation("ACL.ListPolicies", None, http="GET /v1/acl/policies")
class ACLListPolicies(Read[PoliciesListed], frozen=True, kw_only=True):
    """List policies, optionally filtered by name prefix."""


@operation("ACL.UpsertTokens", Right.MANAGEMENT)
class ACLUpsertTokens(Write[TokensWritten], frozen=True, kw_only=True):
    """Create or update tokens. A token without an accessor ID gets a new ID and secret."""

    tokens: tuple[Token, ...] | None = None


@operation("ACL.DeleteTokens", Right.MANAGEMENT)
class ACLDeleteTokens(Write[WrittenAt], frozen=True, kw_only=True):
    """Delete tokens."""

    accessor_ids: tuple[str, ...] | None = None


class TokenFound(Answered, frozen=True, kw_only=True):
    """The requested token, or None if it does not exist.

    An expired token resolves to None with `is_expired` set, because older clients would accept the
    token if it were returned.
    """

    token: Token | None = None
    is_expired: Annotated[bool, Named("Expired"), LATER] = False


@operation("ACL.GetToken", None)
class ACLGetToken(Read[TokenFound], frozen=True, kw_only=True):
    """Read a token by accessor ID."""

    accessor_id: str = ""


@operation("ACL.ResolveToken", None)
class ACLResolveToken(Read[TokenFound], frozen=True, kw_only=True):
    """Look up a token by its secret. Client agents use this to authenticate requests."""

    secret_id: str = ""


class TokensFound(Answered, frozen=True, kw_only=True):
    """The requested tokens that exist, with their secrets, by accessor ID."""

    tokens: Mapping[str, Token] | None = None


@operation("ACL.GetTokens", Right.MANAGEMENT)
class ACLGetTokens(Read[TokensFound], frozen=True, kw_only=True):
    """Read several tokens by accessor ID. Other regions use this for replication."""

    accessor_ids: Annotated[tuple[str, ...] | None, Named("AccessorIDS")] = None


class TokensListed(Answered, frozen=True, kw_only=True):
    """Token summaries without secrets, sorted by accessor ID."""

    tokens: tuple[ListedToken, ...] = ()


@operation("ACL.ListTokens", Right.MANAGEMENT, http="GET /v1/acl/tokens")
class ACLListTokens(Read[TokensListed], frozen=True, kw_only=True):
    """List tokens, optionally filtered by accessor ID prefix."""

    global_only: bool = False
