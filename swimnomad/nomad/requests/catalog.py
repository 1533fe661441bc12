"""Handlers for search, the default namespace, and the CSI lists, which are always empty.

Source: nomad v1.0.4, nomad/search_endpoint.go, search_endpoint_oss.go, namespace_endpoint.go.
"""

import hashlib
from collections.abc import Iterable
from typing import Final

from swimnomad.base.incremental import Incremental, collect, sort
from swimnomad.nomad.api import catalog as api
from swimnomad.nomad.api.job_records import ScalingPolicy
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operations import DEFAULT_NAMESPACE, Answered, Read, Right, namespace_of
from swimnomad.nomad.interfaces.failures import RequestFailed, UnsupportedFeature, permission_denied
from swimnomad.nomad.interfaces.handlers import Handlers
from swimnomad.nomad.jobs.scaling_policies import all_policies
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.requests.node_pools import readable_pools
from swimnomad.nomad.routing.access import Access
from swimnomad.nomad.routing.forwarding import Forwarding
from swimnomad.nomad.routing.replicated import Look, Replicated
from swimnomad.nomad.state.tables import Table
from swimnomad.nomad.state.work import TABLE_OF, Work, WorkView

_DESCRIPTION: Final = "Default shared namespace"
_DEFAULT: Final = api.JobNamespace(
    name=DEFAULT_NAMESPACE,
    description=_DESCRIPTION,
    hash=hashlib.blake2b(f"{DEFAULT_NAMESPACE}{_DESCRIPTION}".encode(), digest_size=32).digest(),
)
CONTEXTS: Final = {
    "allocs": Right.READ_JOB,
    "jobs": Right.READ_JOB,
    "nodes": Right.NODE_READ,
    "evals": Right.READ_JOB,
    "deployment": Right.READ_JOB,
    "plugins": Right.PLUGIN_LIST,
    "volumes": Right.LIST_VOLUMES,
    "scaling_policy": Right.LIST_SCALING,
    "namespaces": Right.NAMESPACE,
}
"""The search contexts, mapped to the permission that each one requires."""
_UNSUPPORTED_CONTEXTS: Final = {"vars": "variables", "host_volumes": "dynamic host volumes"}
MATCHES_MAX: Final = 20


class CatalogRequests:
    """A server's handlers for search, namespaces and CSI lists."""

    def __init__(
        self, services: Services, forwarding: Forwarding, replicated: Replicated, access: Access
    ) -> None:
        self._services = services
        self._forwarding = forwarding
        self._replicated = replicated
        self._state = replicated.state
        self._access = access

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            api.SearchPrefixSearch: self.search,
            api.NamespaceListNamespaces: self.namespaces,
            api.NamespaceGetNamespace: self.namespace,
            api.CSIPluginList: self.plugins,
            api.CSIVolumeList: self.volumes,
        }

    async def search(self, request: api.SearchPrefixSearch) -> api.MatchesFound:
        """Search for IDs by prefix in the contexts that the caller may read."""

        async def answer() -> api.MatchesFound:
            if feature := _UNSUPPORTED_CONTEXTS.get(request.context):
                raise UnsupportedFeature(f'{feature} (context "{request.context}")')
            if request.context == "node_pools":
                return await self._search_pools(request)
            rights = await self._access.rights_of(request.token, namespace_of(request))
            asked = [request.context] if request.context in CONTEXTS else list(CONTEXTS)
            contexts = [one for one in asked if rights.allow(CONTEXTS[one])]
            if not contexts:
                raise permission_denied()
            if request.context not in (*CONTEXTS, "all", ""):
                allowed = f"[{' '.join(CONTEXTS)}] or 'all' for all contexts"
                raise RequestFailed(f'context must be one of {allowed}; got "{request.context}"')
            at_once: Read[api.MatchesFound] = Read(stale=request.stale)
            return await self._read(at_once, lambda: self._matches(request, contexts))

        return await self._forwarding.at_leader(request, answer)

    async def _search_pools(self, request: api.SearchPrefixSearch) -> api.MatchesFound:
        pools = await readable_pools(self._access, request.token)
        names = tuple(pool.name for pool in pools if pool.name.startswith(request.prefix))
        return api.MatchesFound(
            matches={request.context: names or None},
            truncations={request.context: False},
            **self._replicated.about(1),
        )

    def _matches(
        self, request: api.SearchPrefixSearch, contexts: list[str]
    ) -> Incremental[api.MatchesFound]:
        index = self._state.index_of(*(table for table in Table if table in contexts))
        about = self._replicated.about(
            max(index, _DEFAULT.modify_index if "namespaces" in contexts else 0)
        )
        nodes, work, found = self._state.nodes(), self._state.work.snapshot(), {}
        for context in contexts:
            if context == "nodes":
                found[context] = yield from _ids(nodes, request.prefix.lower())
            elif namespace_of(request) == DEFAULT_NAMESPACE:
                found[context] = yield from _search_namespace(work, context, request.prefix)
            else:
                found[context] = ()
        return api.MatchesFound(
            matches={context: names[:MATCHES_MAX] or None for context, names in found.items()},
            truncations={context: len(names) > MATCHES_MAX for context, names in found.items()},
            **about,
        )

    async def namespaces(self, request: api.NamespaceListNamespaces) -> api.NamespacesFound:
        """List the default namespace if the caller has any capability in it."""

        async def answer() -> api.NamespacesFound:
            rights = await self._access.rights_of(request.token)
            is_shown = rights.allow(Right.NAMESPACE) and _DEFAULT.name.startswith(request.prefix)
            about = self._replicated.about(_DEFAULT.modify_index)
            found = api.NamespacesFound(namespaces=(_DEFAULT,) if is_shown else (), **about)
            return await self._read(request, lambda: found)

        return await self._forwarding.at_leader(request, answer)

    async def namespace(self, request: api.NamespaceGetNamespace) -> api.NamespaceFound:
        """Return a namespace by name. Only the default namespace exists."""

        async def answer() -> api.NamespaceFound:
            await self._access.require(request.token, Right.NAMESPACE, request.name)
            about = self._replicated.about(_DEFAULT.modify_index)
            found = _DEFAULT if request.name == _DEFAULT.name else None
            return await self._read(request, lambda: api.NamespaceFound(namespace=found, **about))

        return await self._forwarding.at_leader(request, answer)

    async def plugins(self, request: api.CSIPluginList) -> api.PluginsFound:
        """Return an empty list of CSI plugins."""
        return await self._nothing(request, api.PluginsFound, 1)

    async def volumes(self, request: api.CSIVolumeList) -> api.VolumesFound:
        """Return an empty list of CSI volumes."""
        return await self._nothing(request, api.VolumesFound, 0)

    async def _nothing[Found: Answered](
        self, request: Read[Found], reply: type[Found], index: int
    ) -> Found:
        return await self._forwarding.at_leader(
            request, lambda: self._read(request, lambda: reply(**self._replicated.about(index)))
        )

    async def _read[Found: Answered](self, request: Read[Found], look: Look[Found]) -> Found:
        """Read constant data. A blocking query waits until it times out."""
        return await self._replicated.read(request, (), look, self._services)


def _search_namespace(work: WorkView, context: str, prefix: str) -> Incremental[tuple[str, ...]]:
    """Return the sorted IDs with this prefix in one context of the default namespace."""
    if context == "namespaces":
        return (DEFAULT_NAMESPACE,) if DEFAULT_NAMESPACE.startswith(prefix) else ()
    if context == "jobs":
        return (yield from _ids(filter(None, map(work.job, work.job_ids())), prefix))
    if context == "scaling_policy":
        policies = yield from all_policies(work)
        return (yield from _ids((yield from sort(policies, lambda one: one.id)), prefix))
    for kind, table in TABLE_OF.items():
        if table == context:
            records = yield from work.scan(kind, lambda one: one.id.startswith(prefix))
            return (yield from _ids(records, prefix))
    return ()


def _ids(
    records: Iterable[Node | Work | ScalingPolicy], prefix: str
) -> Incremental[tuple[str, ...]]:
    return collect(records, lambda one: one.id if one.id.startswith(prefix) else None)
