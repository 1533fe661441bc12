"""Handlers for ACL policies and tokens.

A management token can read and write everything. Any other token can read only itself and its own
policies. Writes to policies and global tokens are forwarded to the authoritative region, and the
other regions replicate them (`duties.replication`). Error messages match Nomad's.

Source: nomad v1.0.4, nomad/acl_endpoint.go; for token lifetimes, v1.11.3, nomad/structs/acl.go,
ACLToken.Canonicalize and ACLToken.Validate.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any

import msgspec

from swimnomad.base.durations import duration_text
from swimnomad.base.incremental import Incremental, collect
from swimnomad.nomad.acl.policies import PARSE_COST, rules_problem
from swimnomad.nomad.api import acl as api
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.operations import Answered, Read, Write
from swimnomad.nomad.interfaces.failures import RequestFailed, coded, errors_text, permission_denied
from swimnomad.nomad.interfaces.handlers import Handlers
from swimnomad.nomad.interfaces.identifiers import key_of, prefix_problem, uuid_problem
from swimnomad.nomad.routing.access import ANONYMOUS
from swimnomad.nomad.state import commands
from swimnomad.nomad.state.limits import policy_problems, token_problems
from swimnomad.nomad.state.records import MANAGEMENT, RULES_BYTES_MAX
from swimnomad.nomad.state.tables import Table
lazy from swimnomad.nomad.config.agent import AgentConfig
lazy from swimnomad.nomad.config.blocks import AclConfig
lazy from swimnomad.nomad.process.services import Services
lazy from swimnomad.nomad.routing.access import Access
lazy from swimnomad.nomad.routing.forwarding import Forwarding
lazy from swimnomad.nomad.routing.replicated import Look, Replicated


class ACLRequests:
    """A server's handlers for ACL policies and tokens."""

    def __init__(
        self,
        services: Services,
        forwarding: Forwarding,
        replicated: Replicated,
        access: Access,
        config: AgentConfig,
    ) -> None:
        self._access = access
        self._config = config.acl
        self._authority = config.authoritative_region
        self._services = services
        self._forwarding = forwarding
        self._replicated = replicated
        self._state = replicated.state

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            api.ACLBootstrap: self.bootstrap,
            api.ACLUpsertPolicies: self.upsert_policies,
            api.ACLDeletePolicies: self.delete_policies,
            api.ACLUpsertTokens: self.upsert_tokens,
            api.ACLDeleteTokens: self.delete_tokens,
            api.ACLGetPolicy: self.get_policy,
            api.ACLGetPolicies: self.get_policies,
            api.ACLListPolicies: self.list_policies,
            api.ACLGetToken: self.get_token,
            api.ACLGetTokens: self.get_tokens,
            api.ACLResolveToken: self.resolve_token,
            api.ACLListTokens: self.list_tokens,
        }

    # --- writes -------------------------------------------------------------------------------

    async def bootstrap(self, request: api.ACLBootstrap) -> api.TokensWritten:
        """Create the initial management token."""
        return await self._at_authority(request, lambda: self._bootstrap(request.secret_id))

    async def _bootstrap(self, secret_id: str) -> api.TokensWritten:
        reset = 0
        if done := self._state.bootstrap_index:
            reset = self._replicated.reset_index()
            if not reset:
                raise coded(400, f"ACL bootstrap already done (reset index: {done})")
            if reset != done:
                raise coded(
                    400,
                    f"Invalid bootstrap reset index (specified {reset}, reset index: {done})",
                )
        token = self._with_new_ids(
            api.Token(name="Bootstrap Token", type=MANAGEMENT, is_global=True)
        )
        if secret_id:
            if uuid_problem(secret_id):
                raise coded(400, "invalid acl token: BootstrapSecret must be a UUID")
            token = msgspec.structs.replace(token, secret_id=secret_id)
        return await self._write_tokens(commands.BootstrapAcl(token, reset))

    async def upsert_policies(self, request: api.ACLUpsertPolicies) -> api.WrittenAt:
        """Create or update policies."""
        return await self._at_authority(request, lambda: self._upsert_policies(request))

    async def _upsert_policies(self, request: api.ACLUpsertPolicies) -> api.WrittenAt:
        if not request.policies:
            raise coded(400, "Must specify as least one policy")
        policies = request.policies
        await self._services.offload(partial(_check_policies, policies), policies, PARSE_COST)
        return await self._write(commands.UpsertPolicies(request.policies))

    async def delete_policies(self, request: api.ACLDeletePolicies) -> api.WrittenAt:
        """Delete policies."""
        return await self._at_authority(request, lambda: self._delete_policies(request))

    async def _delete_policies(self, request: api.ACLDeletePolicies) -> api.WrittenAt:
        if not request.names:
            raise coded(400, "Must specify as least one policy")
        return await self._write(commands.DeletePolicies(request.names))

    async def upsert_tokens(self, request: api.ACLUpsertTokens) -> api.TokensWritten:
        """Create or update tokens."""
        self._check_enabled()
        tokens = request.tokens or ()
        if not tokens:
            raise coded(400, "Must specify as least one token")
        if len({token.is_global for token in tokens}) > 1:
            raise coded(400, "Cannot upsert mixed global and non-global tokens")
        way = self._at_authority if tokens[0].is_global else self._at_leader
        return await way(request, lambda: self._upsert_tokens(tokens))

    async def _upsert_tokens(self, tokens: Sequence[api.Token]) -> api.TokensWritten:
        written = tuple(self._checked(number, token) for number, token in enumerate(tokens))
        return await self._write_tokens(commands.upsert_tokens(written))

    def _checked(self, number: int, token: api.Token) -> api.Token:
        """Validate a token and fill in the fields that the server controls."""
        _check_token(number, token_problems(token))
        if not token.accessor_id:
            token = with_expiry(self._with_new_ids(token))
            _check_token(number, lifetime_problems(token, self._config))
            return token
        if problem := uuid_problem(token.accessor_id):
            raise coded(
                400, f"token lookup failed: acl token lookup failed: index error: {problem}"
            )
        known = self._state.token(token.accessor_id)
        if known is None:
            raise coded(404, f"cannot find token {token.accessor_id}")
        if known.is_global != token.is_global:
            raise coded(400, f"cannot toggle global mode of {token.accessor_id}")
        _check_token(number, expiry_update_problems(token, known))
        return msgspec.structs.replace(
            token,
            secret_id=known.secret_id,
            create_time_ns=known.create_time_ns,
            expiration_time_ns=known.expiration_time_ns,
            expiration_ttl=known.expiration_ttl,
        )

    def _with_new_ids(self, token: api.Token) -> api.Token:
        return msgspec.structs.replace(
            token,
            accessor_id=self._replicated.new_id(),
            secret_id=self._replicated.new_id(),
            create_time_ns=int(self._services.wall_time() * NANOSECONDS),
        )

    async def delete_tokens(self, request: api.ACLDeleteTokens) -> api.WrittenAt:
        """Delete tokens."""
        self._check_enabled()
        accessors = request.accessor_ids or ()
        if not accessors:
            raise coded(400, "Must specify as least one token")
        return await self._at_leader(request, lambda: self._delete_tokens(request, accessors))

    async def _delete_tokens(
        self, request: api.ACLDeleteTokens, accessors: tuple[str, ...]
    ) -> api.WrittenAt:
        for accessor_id in accessors:
            if problem := uuid_problem(accessor_id):
                raise coded(
                    400, f"token lookup failed: acl token lookup failed: index error: {problem}"
                )
        tokens = {each: self._state.token(each) for each in accessors}
        unknown = [accessor_id for accessor_id, token in tokens.items() if token is None]
        if unknown:
            raise coded(400, f"Cannot delete nonexistent tokens: {', '.join(unknown)}")
        are_global = {token.is_global for token in tokens.values() if token is not None}
        if len(are_global) > 1:
            raise coded(400, "Cannot delete mixed global and non-global tokens")
        command = commands.DeleteTokens(accessors)
        if are_global == {True}:  # A local delete would be undone by replication.
            return await self._at_leader(self._for_authority(request), lambda: self._write(command))
        return await self._write(command)

    async def _write(self, command: commands.Command) -> api.WrittenAt:
        outcome = await self._replicated.write(command, self._services.now())
        return api.WrittenAt(index=outcome.index if isinstance(outcome, commands.Written) else 0)

    async def _write_tokens(
        self, command: commands.UpsertTokens | commands.BootstrapAcl
    ) -> api.TokensWritten:
        outcome = await self._replicated.write(command, self._services.now())
        assert isinstance(outcome, commands.Written)
        return api.TokensWritten(tokens=outcome.tokens, index=outcome.index)

    # --- reads --------------------------------------------------------------------------------

    async def get_policy(self, request: api.ACLGetPolicy) -> api.PolicyFound:
        """Return one of the caller's policies, or the anonymous policy, which is public."""

        def look() -> api.PolicyFound:
            policy = self._state.policy(request.name)
            if policy is None:
                return api.PolicyFound(**self._about(Table.POLICIES))
            return api.PolicyFound(policy=policy, **self._replicated.about(policy.modify_index))

        async def answer() -> api.PolicyFound:
            own = await self._own_policies(request.token)
            if own is not None and request.name not in (*own, *(ANONYMOUS.policies or ())):
                raise permission_denied()
            return await self._look(request, Table.POLICIES, look)

        return await self._at_leader(request, answer)

    async def get_policies(self, request: api.ACLGetPolicies) -> api.PoliciesFound:
        """Return several policies by name. Clients use this to resolve a token's permissions."""
        names = request.names or ()

        def look() -> api.PoliciesFound:
            found = {
                name: policy for name in names if (policy := self._state.policy(name)) is not None
            }
            return api.PoliciesFound(policies=found, **self._about(Table.POLICIES))

        async def answer() -> api.PoliciesFound:
            own = await self._own_policies(request.token)
            if own is not None and not set(own) >= set(names):
                raise permission_denied()
            return await self._look(request, Table.POLICIES, look)

        return await self._at_leader(request, answer)

    async def list_policies(self, request: api.ACLListPolicies) -> api.PoliciesListed:
        """List the caller's policies, without their rules."""

        async def answer() -> api.PoliciesListed:
            own = await self._own_policies(request.token)

            def listed(policy: api.Policy) -> api.ListedPolicy | None:
                if own is not None and policy.name not in own:
                    return None
                return msgspec.convert(policy, api.ListedPolicy, from_attributes=True)

            def look() -> Incremental[api.PoliciesListed]:
                about = self._about(Table.POLICIES)
                policies = yield from collect(self._state.policies(request.prefix), listed)
                return api.PoliciesListed(policies=policies, **about)

            return await self._look(request, Table.POLICIES, look)

        return await self._at_leader(request, answer)

    async def _own_policies(self, secret: str) -> tuple[str, ...] | None:
        """Return a token's policy names, or None for a management token."""
        if (await self._access.rights_of(secret)).is_management:
            return None
        token = self._state.token_of_secret(secret) if secret else ANONYMOUS
        return () if token is None else token.policies or ()

    async def get_token(self, request: api.ACLGetToken) -> api.TokenFound:
        """Return a token by accessor ID. Only management tokens can read other tokens."""

        async def answer() -> api.TokenFound:
            rights = await self._access.rights_of(request.token)

            def look() -> api.TokenFound:
                found = self._found(request.accessor_id, self._state.token)
                secret = "" if found.token is None else found.token.secret_id
                if not rights.is_management and (
                    not secret or key_of(secret) != key_of(request.token)
                ):
                    raise permission_denied()
                return found

            return await self._look(request, Table.TOKENS, look)

        return await self._at_leader(request, answer)

    async def get_tokens(self, request: api.ACLGetTokens) -> api.TokensFound:
        """Return several tokens by accessor ID, including secrets. Used for replication."""

        def look() -> api.TokensFound:
            asked = (self._look_up(each, self._state.token) for each in request.accessor_ids or ())
            found = {token.accessor_id: token for token in asked if token is not None}
            return api.TokensFound(tokens=found, **self._about(Table.TOKENS))

        return await self._read(request, Table.TOKENS, look)

    async def resolve_token(self, request: api.ACLResolveToken) -> api.TokenFound:
        """Look up a token by its secret, unless it has expired."""

        def look() -> api.TokenFound:
            if not request.secret_id:
                return api.TokenFound(**self._about(Table.TOKENS))
            found = self._found(request.secret_id, self._state.token_of_secret)
            if found.token and found.token.is_expired(self._services.wall_time()):
                return msgspec.structs.replace(found, token=None, is_expired=True)
            return found

        return await self._read(request, Table.TOKENS, look)

    def _look_up(self, uuid: str, find: Callable[[str], api.Token | None]) -> api.Token | None:
        if problem := uuid_problem(uuid):
            raise RequestFailed(f"acl token lookup failed: index error: {problem}")
        return find(uuid)

    def _found(self, uuid: str, find: Callable[[str], api.Token | None]) -> api.TokenFound:
        token = self._look_up(uuid, find)
        if token is None:
            return api.TokenFound(**self._about(Table.TOKENS))
        return api.TokenFound(token=token, **self._replicated.about(token.modify_index))

    async def list_tokens(self, request: api.ACLListTokens) -> api.TokensListed:
        """List tokens, without their secrets."""

        def listed(token: api.Token) -> api.ListedToken | None:
            if request.global_only and not token.is_global:
                return None
            return msgspec.convert(token, api.ListedToken, from_attributes=True)

        def look() -> Incremental[api.TokensListed]:
            if request.prefix and (problem := prefix_problem(request.prefix)):
                raise RequestFailed(f"acl token lookup failed: index error: {problem}")
            about = self._about(Table.TOKENS)
            tokens = yield from collect(self._state.tokens(request.prefix), listed)
            return api.TokensListed(tokens=tokens, **about)

        return await self._read(request, Table.TOKENS, look)

    def _about(self, table: Table) -> dict[str, Any]:
        # Like Nomad, return at least 1, because clients cannot block on index 0.
        return self._replicated.about(max(1, self._state.index_of(table)))

    async def _read[Found: Answered](
        self, request: Read[Found], table: Table, look: Look[Found]
    ) -> Found:
        return await self._at_leader(request, lambda: self._look(request, table, look))

    async def _look[Found: Answered](
        self, request: Read[Found], table: Table, look: Look[Found]
    ) -> Found:
        return await self._replicated.read(request, (table,), look, self._services)

    async def _at_authority[Reply](
        self, request: Write[Reply], answer: Callable[[], Awaitable[Reply]]
    ) -> Reply:
        """Handle a write on the leader of the authoritative region."""
        if request.forwarded and request.region != self._authority:
            # Two regions that consider each other authoritative would forward this forever.
            text = f"region {request.region} is not authoritative: its authoritative region is"
            raise coded(400, f"{text} {self._authority}")
        return await self._at_leader(self._for_authority(request), answer)

    def _for_authority[Change: Write[Any]](self, request: Change) -> Change:
        return msgspec.structs.replace(request, region=self._authority)

    async def _at_leader[Reply](
        self,
        request: Read[Reply] | Write[Reply],
        answer: Callable[[], Awaitable[Reply]],
    ) -> Reply:
        self._check_enabled()
        return await self._forwarding.at_leader(request, answer)

    def _check_enabled(self) -> None:
        if not self._replicated.acl_enabled:
            raise coded(400, "ACL support disabled")


def _check_token(number: int, problems: Sequence[str]) -> None:
    if problems:
        raise coded(400, f"token {number} invalid: {errors_text(problems)}")


def _check_policies(policies: Sequence[api.Policy]) -> None:
    for number, policy in enumerate(policies):
        problems = policy_problems(policy)
        # Parsing rules far beyond the limit would take minutes.
        if len(policy.rules) <= RULES_BYTES_MAX and (problem := rules_problem(policy.rules)):
            problems.append(f"failed to parse rules: {problem}")
        if problems:
            raise coded(404, f"policy {number} invalid: {errors_text(problems)}")


def with_expiry(token: api.Token) -> api.Token:
    """Derive a new token's expiration time from its TTL, unless it is already set."""
    if token.expiration_time_ns or not token.expiration_ttl:
        return token
    time_ns = token.create_time_ns + round(token.expiration_ttl * NANOSECONDS)
    return msgspec.structs.replace(token, expiration_time_ns=time_ns)


def lifetime_problems(token: api.Token, config: AclConfig) -> list[str]:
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


def expiry_update_problems(update: api.Token, known: api.Token) -> list[str]:
    """Validate an update and return any errors. The expiry may be omitted but not changed."""
    fields = (
        ("TTL", update.expiration_ttl, known.expiration_ttl),
        ("time", update.expiration_time_ns, known.expiration_time_ns),
    )
    return [f"cannot update expiration {name}" for name, new, old in fields if new and new != old]
