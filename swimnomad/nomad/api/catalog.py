"""Search, namespaces, and the CSI plugin and volume lists (always empty in swimnomad).

Source: nomad v1.0.4, nomad/search_endpoint.go, namespace_endpoint.go, csi_endpoint.go.
"""

from collections.abc import Mapping

from swimnomad.nomad.api.fields import ApiRecord
from swimnomad.nomad.api.nodes import Detail
from swimnomad.nomad.api.operations import Answered, Read, Right, operation


class MatchesFound(Answered, frozen=True, kw_only=True):
    """Matching IDs by context (null if none), and whether each list was truncated."""

    matches: Mapping[str, tuple[str, ...] | None]
    truncations: Mapping[str, bool]


@operation("Search.PrefixSearch", None, http="PUT,POST /v1/search", is_whole=True)
class SearchPrefixSearch(Read[MatchesFound], frozen=True, kw_only=True):
    """Search for IDs by prefix, in one context or in `all` (the default)."""

    prefix: str = ""
    context: str = ""


class JobNamespace(ApiRecord, frozen=True, kw_only=True):
    """A job namespace."""

    name: str
    description: str
    quota: str = ""
    hash: bytes = b""
    create_index: int = 1
    modify_index: int = 1


class NamespacesFound(Answered, frozen=True, kw_only=True):
    """The namespaces that the caller may use."""

    namespaces: tuple[JobNamespace, ...] = ()


@operation("Namespace.ListNamespaces", None, http="GET /v1/namespaces")
class NamespaceListNamespaces(Read[NamespacesFound], frozen=True, kw_only=True):
    """List namespaces."""


class NamespaceFound(Answered, frozen=True, kw_only=True):
    """The requested namespace, or None if it does not exist."""

    namespace: JobNamespace | None = None


@operation(
    "Namespace.GetNamespace", None, http="GET /v1/namespace/{name}", missing="Namespace not found"
)
class NamespaceGetNamespace(Read[NamespaceFound], frozen=True, kw_only=True):
    """Read a namespace."""

    name: str = ""


class PluginsFound(Answered, frozen=True, kw_only=True):
    """CSI plugins."""

    plugins: tuple[Detail, ...] = ()


@operation("CSIPlugin.List", Right.PLUGIN_LIST)
class CSIPluginList(Read[PluginsFound], frozen=True, kw_only=True):
    """List CSI plugins."""


class VolumesFound(Answered, frozen=True, kw_only=True):
    """CSI volumes."""

    volumes: tuple[Detail, ...] = ()


@operation("CSIVolume.List", Right.LIST_VOLUMES)
class CSIVolumeList(Read[VolumesFound], frozen=True, kw_only=True):
    """List CSI volumes."""

    plugin_id: str = ""
    node_id: str = ""
