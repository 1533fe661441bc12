"""A common interface for replicating ACL policies and global tokens between regions.

Source: nomad v1.0.4, nomad/leader.go, diffACLPolicies, diffACLTokens.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final, Protocol

from swimnomad.base.values import Redacted
from swimnomad.nomad.api import acl
from swimnomad.nomad.api.operations import Answered, Read
from swimnomad.nomad.duties.messages import DutyTimer
from swimnomad.nomad.state.commands import (
    Command,
    DeletePolicies,
    DeleteTokens,
    UpsertPolicies,
    upsert_tokens,
)
from swimnomad.nomad.state.limits import policy_problem, token_problem
from swimnomad.nomad.state.store import StateStore

Record = acl.Policy | acl.ListedPolicy | acl.Token | acl.ListedToken


class CopySource(Redacted, frozen=True):
    """The region to replicate from, and the secret of a management token in that region.

    An empty region disables replication.
    """

    region: str = ""
    token: str = ""


NOWHERE: Final = CopySource()


class Copied(Protocol):
    """A type of replicated record. A key is the name or ID that identifies a record in RPCs."""

    name: str
    timer: DutyTimer

    def listing(self, source: CopySource, index: int) -> Read[Any]:
        """Return a list request that blocks until the records change after `index`."""
        ...

    def fetching(self, source: CopySource, keys: tuple[str, ...]) -> Read[Any]:
        """Return a request that fetches the records with these keys."""
        ...

    def read(self, reply: Answered) -> Mapping[str, Record]:
        """Return the records in a reply by key. A list reply only contains stubs."""
        ...

    def kept(self, state: StateStore) -> Mapping[str, Record]:
        """Return the local records of this type by key."""
        ...

    def problem(self, record: Record) -> str:
        """Return the validation error for a record, or an empty string if it is valid."""
        ...

    def upsert(self, records: Iterable[Record]) -> Command:
        """Return the command that stores these records."""
        ...

    def delete(self, keys: tuple[str, ...]) -> Command:
        """Return the command that deletes the records with these keys."""
        ...


class _Policies:
    name = "ACL policies"
    timer = DutyTimer.COPY_POLICIES

    def listing(self, source: CopySource, index: int) -> Read[Any]:
        return acl.ACLListPolicies(region=source.region, token=source.token, min_index=index)

    def fetching(self, source: CopySource, keys: tuple[str, ...]) -> Read[Any]:
        return acl.ACLGetPolicies(region=source.region, token=source.token, names=keys)

    def read(self, reply: Answered) -> Mapping[str, Record]:
        assert isinstance(reply, acl.PoliciesListed | acl.PoliciesFound)
        found = reply.policies or ()
        policies = found.values() if isinstance(found, Mapping) else found
        return {policy.name: policy for policy in policies}

    def kept(self, state: StateStore) -> Mapping[str, Record]:
        return {policy.name: policy for policy in state.policies()}

    def problem(self, record: Record) -> str:
        assert isinstance(record, acl.Policy)
        return policy_problem(record)

    def upsert(self, records: Iterable[Record]) -> Command:
        return UpsertPolicies(tuple(each for each in records if isinstance(each, acl.Policy)))

    def delete(self, keys: tuple[str, ...]) -> Command:
        return DeletePolicies(keys)


class _GlobalTokens:
    name = "global ACL tokens"
    timer = DutyTimer.COPY_TOKENS

    def listing(self, source: CopySource, index: int) -> Read[Any]:
        return acl.ACLListTokens(
            region=source.region, token=source.token, min_index=index, global_only=True
        )

    def fetching(self, source: CopySource, keys: tuple[str, ...]) -> Read[Any]:
        return acl.ACLGetTokens(region=source.region, token=source.token, accessor_ids=keys)

    def read(self, reply: Answered) -> Mapping[str, Record]:
        assert isinstance(reply, acl.TokensListed | acl.TokensFound)
        found = reply.tokens or ()
        tokens = found.values() if isinstance(found, Mapping) else found
        # Never replicate a local token, even if the other region sends one.
        return {token.accessor_id: token for token in tokens if token.is_global}

    def kept(self, state: StateStore) -> Mapping[str, Record]:
        return {token.accessor_id: token for token in state.tokens() if token.is_global}

    def problem(self, record: Record) -> str:
        assert isinstance(record, acl.Token)
        return token_problem(record)

    def upsert(self, records: Iterable[Record]) -> Command:
        return upsert_tokens(tuple(each for each in records if isinstance(each, acl.Token)))

    def delete(self, keys: tuple[str, ...]) -> Command:
        return DeleteTokens(keys)


POLICIES: Final[Copied] = _Policies()
GLOBAL_TOKENS: Final[Copied] = _GlobalTokens()
