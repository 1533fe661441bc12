"""ACL enforcement: resolving tokens to permissions and checking requests against them.

A server reads tokens and policies from the replicated state. A client fetches them from a server
and caches them. While no server is reachable, it keeps using expired cache entries.

Source: nomad v1.0.4, nomad/acl.go, client/acl.go.
"""

import logging
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final, Protocol

from swimnomad.errors import OperationError
from swimnomad.nomad.acl.capabilities import rights_in, rights_in_pool
from swimnomad.nomad.acl.policies import (
    CACHED_MAX,
    PARSE_COST,
    levels_of,
    namespace_rules,
    pool_rules,
)
from swimnomad.nomad.acl.rights import EVERYTHING, Rights, combine
from swimnomad.nomad.api.acl import (
    ACLGetPolicies,
    ACLResolveToken,
    PoliciesFound,
    Policy,
    Token,
    TokenFound,
)
from swimnomad.nomad.api.nodes import DEFAULT_POOL
from swimnomad.nomad.api.operations import (
    DEFAULT_NAMESPACE,
    OPERATIONS,
    Read,
    Right,
    Write,
    namespace_of,
)
from swimnomad.nomad.config.blocks import AclConfig
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.interfaces.failures import (
    RequestFailed,
    permission_denied,
    token_expired,
    token_not_found,
)
from swimnomad.nomad.interfaces.identifiers import key_of, uuid_problem
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.catch_up import CatchUp
from swimnomad.nomad.state.records import CLIENT, MANAGEMENT, NAME_BYTES_MAX
from swimnomad.nomad.state.store import StateStore

logger = logging.getLogger("swimnomad.client")

ANONYMOUS: Final = Token(
    accessor_id="anonymous", name="Anonymous Token", type=CLIENT, policies=("anonymous",)
)
"""The anonymous token, used when a request has no token."""
REMEMBERED_MAX = 64
"""Maximum number of entries in each of a client's token and policy caches."""


class Tokens(Protocol):
    """A source of ACL tokens and policies."""

    async def token(self, secret_id: str) -> TokenFound:
        """Look up a token by its secret. Raises `OperationError` if no server can answer."""
        ...

    async def policies(self, token: Token) -> Iterable[Policy]:
        """Return a token's policies, skipping missing ones. May raise `OperationError`."""
        ...


class Access:
    """An agent's ACL checks.

    Attributes:
        is_on: Whether ACLs are enabled. If not, any token, even a malformed one, has full access.
        own_secret: A secret with full access, for code that has started the agent in its own
            process and watches it. No configuration can set it.
    """

    def __init__(self, tokens: Tokens | None, services: Services, *, is_debug_open: bool) -> None:
        """Set up the ACL checks.

        Args:
            tokens: The source of tokens, or None if ACLs are disabled.
            services: Provides the clock for token expiry and a thread for parsing long policies.
            is_debug_open: Whether the debug endpoints are enabled (`enable_debug`).
        """
        self.is_on = tokens is not None
        self.own_secret: str | None = None
        self._tokens = tokens
        self._services = services
        self._compiled: OrderedDict[tuple[tuple[str, ...], str, str], Rights] = OrderedDict()
        self._is_debug_open = is_debug_open

    async def rights_of(
        self, secret: str, namespace: str = DEFAULT_NAMESPACE, pool: str = DEFAULT_POOL
    ) -> Rights:
        """Return a token's permissions in a namespace and node pool; no secret means anonymous.

        Raises:
            OperationError: The token is unknown or has expired, or no server can answer.
        """
        if self._tokens is None or secret == self.own_secret:
            return EVERYTHING
        found = await self._tokens.token(secret) if secret else TokenFound(token=ANONYMOUS)
        token = found.token
        if found.is_expired or (token and token.is_expired(self._services.wall_time())):
            raise token_expired()
        if token is None:
            raise token_not_found()
        if token.type == MANAGEMENT:
            return EVERYTHING
        texts = tuple(policy.rules for policy in await self._tokens.policies(token))
        key = texts, namespace, pool
        if (rights := self._compiled.get(key)) is None:
            rights = await self._services.offload(partial(_compile, *key), texts, PARSE_COST)
            if len(namespace) + len(pool) <= NAME_BYTES_MAX:
                self._compiled[key] = rights
            if len(self._compiled) > CACHED_MAX:
                self._compiled.popitem(last=False)
        return rights

    async def require(self, secret: str, right: Right, namespace: str = DEFAULT_NAMESPACE) -> None:
        """Require that a token has a permission.

        Raises:
            OperationError: The token cannot be resolved or lacks the permission.
        """
        if self._tokens is not None and not (await self.rights_of(secret, namespace)).allow(right):
            raise permission_denied()

    async def check(self, request: Read[Any] | Write[Any]) -> None:
        """Require the permission that the request's operation declares.

        Raises:
            OperationError: The token cannot be resolved or lacks the permission.
        """
        right = OPERATIONS[type(request)].right
        if right is not None:
            await self.require(request.token, right, namespace_of(request))

    def check_debug(self) -> None:
        """Raise `RequestFailed` unless ACLs or the debug endpoints are enabled."""
        if not self.is_on and not self._is_debug_open:
            raise permission_denied()


def _compile(texts: Sequence[str], namespace: str, pool: str) -> Rights:
    """Return the combined permissions granted by these policy rules."""
    named = [rule for text in texts for rule in namespace_rules(text)]
    pools = [rule for text in texts for rule in pool_rules(text)]
    allowed = combine(map(levels_of, texts)).allowed
    return Rights(allowed | rights_in(namespace, named) | rights_in_pool(pool, pools))


class ServerTokens:
    """A server's source of tokens: its replicated state, which may lag on a follower.

    Until the server has caught up (see `catch_up`), it asks the leader. If there is no leader,
    records that are present locally are used and any other lookup fails.
    """

    def __init__(self, state: StateStore, catch_up: CatchUp, region: str) -> None:
        self._state = state
        self._catch_up = catch_up
        self._region = region

    async def token(self, secret_id: str) -> TokenFound:
        """Look up a token by its secret."""
        if problem := uuid_problem(secret_id):
            raise RequestFailed(f"acl token lookup failed: index error: {problem}")
        is_known = self._state.token_of_secret(secret_id) is not None
        server = await self._who_knows(has_all=is_known)
        if server is None:
            return TokenFound(token=self._state.token_of_secret(secret_id))
        request = ACLResolveToken(region=self._region, stale=True, secret_id=secret_id)
        return await self._catch_up.ask(server, request)

    async def policies(self, token: Token) -> Sequence[Policy]:
        """Return a token's policies, skipping missing ones."""
        names = token.policies or ()
        server = await self._who_knows(has_all=all(map(self._state.policy, names)))
        if server is None:
            found = map(self._state.policy, names)
            return [policy for policy in found if policy is not None]
        request = ACLGetPolicies(
            region=self._region, stale=True, token=token.secret_id, names=names
        )
        return tuple(((await self._catch_up.ask(server, request)).policies or {}).values())

    async def _who_knows(self, *, has_all: bool) -> Server | None:
        """Return the server to ask, or None to use the local state."""
        if has_all and self._catch_up.leader.elsewhere() is None:
            return None
        return await self._catch_up.who_knows()


class ClientTokens:
    """A client's source of tokens: a cache that is filled from the servers."""

    def __init__(
        self,
        ask: Callable[[Read[Any]], Awaitable[Any]],
        clock: Callable[[], float],
        region: str,
        config: AclConfig,
    ) -> None:
        """Start with an empty cache.

        Args:
            ask: Sends a request to the servers. May raise `OperationError`.
            clock: Returns the monotonic time in seconds.
            region: The servers' region.
            config: Supplies the cache TTLs.
        """
        self._ask = ask
        self._region = region
        self._tokens: _Cache[TokenFound] = _Cache(clock, config.token_ttl)
        self._policies: _Cache[Policy | None] = _Cache(clock, config.policy_ttl)

    async def token(self, secret_id: str) -> TokenFound:
        """Look up a token by its secret, querying a server on a cache miss."""
        key = key_of(secret_id)
        if self._tokens.is_fresh(key):
            return self._tokens.value(key)
        request = ACLResolveToken(region=self._region, stale=True, secret_id=secret_id)
        try:
            reply: TokenFound = await self._ask(request)
        except OperationError as error:
            if not self._tokens.has(key):
                raise
            logger.warning("failed to resolve token, using expired cached value: %s", error)
            return self._tokens.value(key)
        self._tokens.keep(key, reply)
        return reply

    async def policies(self, token: Token) -> Sequence[Policy]:
        """Return a token's policies from the cache or a server, skipping missing ones."""
        names = token.policies or ()
        known = {name: self._policies.value(name) for name in names if self._is_known(name)}
        asked = tuple(name for name in names if name not in known)
        if asked:
            request = ACLGetPolicies(
                region=self._region, stale=True, token=token.secret_id, names=asked
            )
            try:
                reply: PoliciesFound = await self._ask(request)
            except OperationError as error:
                if not all(map(self._policies.has, asked)):
                    raise
                logger.warning("failed to resolve policies, using expired cached value: %s", error)
                known |= {name: self._policies.value(name) for name in asked}
            else:
                found = reply.policies or {}
                for name in asked:
                    known[name] = found.get(name)
                    self._policies.keep(name, known[name])
        return [policy for policy in known.values() if policy is not None]

    def _is_known(self, name: str) -> bool:
        # Do not cache a miss: the policy may have been created since.
        return self._policies.is_fresh(name) and self._policies.value(name) is not None


class _Cache[Kept]:
    """A bounded cache that keeps entries after their TTL has expired."""

    def __init__(self, clock: Callable[[], float], ttl: float) -> None:
        self._clock = clock
        self._ttl = ttl
        self._kept: OrderedDict[str, tuple[Kept, float]] = OrderedDict()

    def keep(self, key: str, value: Kept) -> None:
        """Store a value, evicting the oldest entry if the cache is full."""
        self._kept[key] = value, self._clock()
        self._kept.move_to_end(key)
        if len(self._kept) > REMEMBERED_MAX:
            self._kept.popitem(last=False)

    def has(self, key: str) -> bool:
        """Return whether the key is cached, even if it has expired."""
        return key in self._kept

    def is_fresh(self, key: str) -> bool:
        """Return whether the key is cached and within its TTL."""
        return key in self._kept and self._clock() - self._kept[key][1] <= self._ttl

    def value(self, key: str) -> Kept:
        """Return the cached value, even if it has expired."""
        return self._kept[key][0]
