"""How to recognise a product's HTTP API, read its state, and word the commands that repair it."""

import re
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import NamedTuple, Protocol

from swimnomad.base.values import Value
from swimnomad.products.joining import Places
from swimnomad.products.state.views import NodeView


class Reply(NamedTuple):
    """An HTTP reply. The names of its headers are in lower case."""

    status: int
    body: bytes
    headers: Mapping[str, str]


class Forwarded(NamedTuple):
    """The outcome of a forwarded request."""

    is_answered: bool | None
    """None if the reply does not show that, as when the request is denied."""
    body: bytes = b""


class Requests(Protocol):
    """GET requests to one node. Whatever fails is recorded as a gap in the node's view."""

    async def get[T](self, path: str, kind: type[T], *, is_optional: bool = False) -> T | None:
        """Return the decoded JSON reply, or None. An optional path may be missing on the node."""

    async def get_reply(self, path: str) -> Reply | None:
        """Return a reply of any status, or None if there is none. No gap quotes its body."""

    def decode[T](self, path: str, reply: Reply, kind: type[T]) -> T | None:
        """Return the decoded JSON in a reply of `get_reply`, or None."""

    async def forward(self, path: str) -> Forwarded:
        """Send a request that the node must forward, and wait briefly. This never leaves a gap."""

    def note_gap(self, path: str, problem: str, *, is_denied: bool = False) -> None:
        """Record that a reply lacks the requested data."""


class Variables(Value, frozen=True, kw_only=True):
    """The environment variables of a product's own command; empty if it has no such variable."""

    address: str = ""
    use_tls: str = ""
    token_file: str = ""
    basic_auth: str = ""
    ca_cert: str = ""
    ca_path: str = ""
    client_cert: str = ""
    client_key: str = ""
    server_name: str = ""
    verify: str = ""
    skip_verify: str = ""


class RaftTools(Value, frozen=True, kw_only=True):
    """The command lines that repair a Raft cluster. `{url}` is the API to which they are sent."""

    join: str
    force_leave: str
    remove_peer_by_id: str
    remove_peer_by_address: str
    list_peers: str
    """It fails while there is no leader."""
    save_snapshot: str
    prune: str = ""
    set_servers: str = ""
    export_data: str = ""
    """It writes to standard output."""
    import_data: str = ""
    not_exported: str
    """The data that a side loses when it is emptied and joined to another cluster."""
    directory: str
    """The Raft directory within `data_dir`. The file `node-id` is next to it."""


class StateApi(Value, frozen=True, kw_only=True, eq=False):
    """The part of a product's HTTP API that shows the state of its cluster."""

    fingerprints: Mapping[str, str]
    """Paths that need no token, each with a regular expression for this product's reply."""
    paths: Mapping[str, str]
    """All other paths that may be requested, each with the permission that it needs."""
    read_node: Callable[[Requests], Awaitable[NodeView]]
    """Reads the node's local state."""
    read_cluster: Callable[[Requests, NodeView], Awaitable[NodeView]] | None = None
    """Adds the cluster-wide state. It is read from one node per leader."""
    read_configuration: Callable[[Requests], Awaitable[str]] | None = None
    """Returns the parts of a node's effective configuration that concern its cluster, if any."""
    relay_path: str = ""
    """A stream that a server passes on to the RPC port of the server whose ID is appended."""
    filtered_header: str = ""
    """The header, in lower case, that marks a reply from which the ACLs have removed entries."""
    port_at: Places = ()
    """The setting of the HTTP port, unless `Joining.other_ports_at` has it."""
    tls_at: Places = ()
    """The setting that turns TLS on for the HTTP port, or else that of the HTTPS port."""
    variables: Variables = Variables()
    certificate_names: tuple[str, ...] = ()
    """The names in the certificates of its agents. `{pool}` is the datacenter or region."""
    has_catalog: bool = False
    """Whether the leader keeps a catalog of the members."""
    listen_hint: str = ""
    """Why a live member may refuse connections to its API."""
    tools: RaftTools | None = None
    """None if the product has no Raft."""

    def is_fingerprint(self, path: str, status: int, body: bytes) -> bool:
        """Return whether the reply to one of the `fingerprints` shows that this is the product."""
        pattern = self.fingerprints[path].encode()
        return status != HTTPStatus.NOT_FOUND and re.search(pattern, body) is not None
