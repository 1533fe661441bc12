"""ACL policies and tokens, and what is asked and told about them.

Facts: nomad v1.0.4, nomad/structs/structs.go, nomad/acl_endpoint.go.
"""

from __future__ import annotations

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
    """An ACL policy as listings show it."""

    name: Clean = ""
    description: Clean = ""
    hash: bytes = b""
    create_index: Index = 0
    modify_index: Index = 0


class Policy(ApiRecord, frozen=True, kw_only=True):
    """An ACL policy: rules under a name."""

    name: Clean = ""
    description: Clean = ""
    rules: Clean = ""
    hash: bytes = b""
    create_index: Index = 0
    modify_index: Index = 0

    def hashed(self) -> Policy:
        """The same with the digest of its contents."""
        digest = _digest(self.name, self.description, self.rules)
        return msgspec.structs.replace(self, hash=digest)


_TokenType = Annotated[str, one_of(CLEAN, ["client", "management"])]
_ExpirationTime = Annotated[TimeNs | None, Named("ExpirationTime"), LATER, OPTIONAL]


class ListedToken(ApiRecord, frozen=True, kw_only=True):
    """An ACL token as listings show it."""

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
    """An ACL token: a secret that stands for policies, or for everything (`management`).

    `expiration_ttl` is the requested lifetime; only `expiration_time_ns` decides when it expires.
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
        """The same with the digest of its contents."""
        reach = "global" if self.is_global else "local"
        digest = _digest(self.name, self.type, *(self.policies or ()), reach)
        return msgspec.structs.replace(self, hash=digest)


class WrittenAt(ApiRecord, frozen=True, kw_only=True):
    """Index of a write."""

    index: int = 0


class TokensWritten(WrittenAt, frozen=True, kw_only=True):
    """Tokens as they were written, with the secrets that were drawn."""

    tokens: tuple[Token, ...] | None = None


@operation("ACL.Bootstrap", None)
class ACLBootstrap(Write[TokensWritten], frozen=True, kw_only=True):
    """Make the first token, which may do everything."""

    token_: Annotated[None, Named("Token")] = None
    reset_index: int = 0
    secret_id: Annotated[Clean, Named("BootstrapSecret"), LATER] = ""


@operation("ACL.UpsertPolicies", Right.MANAGEMENT)
class ACLUpsertPolicies(Write[WrittenAt], frozen=True, kw_only=True):
    """Write policies."""

    policies: tuple[Policy, ...] | None = None


@operation("ACL.DeletePolicies", Right.MANAGEMENT)
class ACLDeletePolicies(Write[WrittenAt], frozen=True, kw_only=True):
    """Delete policies."""

    names: tuple[str, ...] | None = None


class PolicyFound(Answered, frozen=True, kw_only=True):
    """A policy; None if there is none."""

    policy: Policy | None = None


# Which policies and tokens a caller may read depends on whose they are: the handlers check that.


@operation("ACL.GetPolicy", None)
class ACLGetPolicy(Read[PolicyFound], frozen=True, kw_only=True):
    """What does this policy say?"""

    name: str = ""


class PoliciesFound(Answered, frozen=True, kw_only=True):
    """Those of the policies that exist, by name."""

    policies: Mapping[str, Policy] | None = None


@operation("ACL.GetPolicies", None)
class ACLGetPolicies(Read[PoliciesFound], frozen=True, kw_only=True):
    """What do these policies say?"""

    names: tuple[str, ...] | None = None


class PoliciesListed(Answered, frozen=True, kw_only=True):
    """Policies in the order of their names."""

    policies: tuple[ListedPolicy, ...] = ()


@operation("ACL.ListPolicies", None, http="GET /v1/acl/policies")
class ACLListPolicies(Read[PoliciesListed], frozen=True, kw_only=True):
    """Policies whose names begin with `prefix`; all unless it is given."""


@operation("ACL.UpsertTokens", Right.MANAGEMENT)
class ACLUpsertTokens(Write[TokensWritten], frozen=True, kw_only=True):
    """Write tokens. One without an accessor is new, and gets one with a secret."""

    tokens: tuple[Token, ...] | None = None


@operation("ACL.DeleteTokens", Right.MANAGEMENT)
class ACLDeleteTokens(Write[WrittenAt], frozen=True, kw_only=True):
    """Delete tokens."""

    accessor_ids: tuple[str, ...] | None = None


class TokenFound(Answered, frozen=True, kw_only=True):
    """A token; None if there is none.

    A secret that has expired resolves to None, with `is_expired`: a client of an older version
    would accept the token if it received it.
    """

    token: Token | None = None
    is_expired: Annotated[bool, Named("Expired"), LATER] = False


@operation("ACL.GetToken", None)
class ACLGetToken(Read[TokenFound], frozen=True, kw_only=True):
    """What is known of a token?"""

    accessor_id: str = ""


@operation("ACL.ResolveToken", None)
class ACLResolveToken(Read[TokenFound], frozen=True, kw_only=True):
    """Whose secret is this? What clients ask when somebody shows them a token."""

    secret_id: str = ""


class TokensFound(Answered, frozen=True, kw_only=True):
    """Those of the tokens that exist, by accessor, with their secrets."""

    tokens: Mapping[str, Token] | None = None


@operation("ACL.GetTokens", Right.MANAGEMENT)
class ACLGetTokens(Read[TokensFound], frozen=True, kw_only=True):
    """What is known of these tokens? What regions ask that copy them."""

    accessor_ids: Annotated[tuple[str, ...] | None, Named("AccessorIDS")] = None


class TokensListed(Answered, frozen=True, kw_only=True):
    """Tokens in the order of their accessors; listings do not show secrets."""

    tokens: tuple[ListedToken, ...] = ()


@operation("ACL.ListTokens", Right.MANAGEMENT, http="GET /v1/acl/tokens")
class ACLListTokens(Read[TokensListed], frozen=True, kw_only=True):
    """Tokens whose accessors begin with `prefix`; all unless it is given."""

    global_only: bool = False
