"""The immutable configuration blocks that make up an `AgentConfig`.

Durations are in seconds.
"""

from collections.abc import Mapping
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, UnsetType

from swimnomad.base.names import Address
from swimnomad.base.suggestions import choices
from swimnomad.base.user_code import Reference
from swimnomad.base.values import Redacted, Value
from swimnomad.errors import ConfigError
from swimnomad.nomad.config.addresses import is_ip, split_advertise
from swimnomad.nomad.config.keys import KeyKind
from swimnomad.nomad.timings import GRACEFUL_TIMEOUT
from swimnomad.protocol.gossip_settings import SettingsGiven
from swimnomad.protocol.swim.config import PolicyChoice
lazy from swimnomad.base.user_code.modules import find_module, module_with
lazy from swimnomad.nomad.config.ciphers import CIPHER_SUITES, TLS_VERSIONS, split_suites

SERF_RPC_PORT = 7373
"""Default RPC port of the `serf` CLI."""
CLOUD_MARK = "provider="
"""Prefix of Nomad's cloud auto-join strings."""


class Hosts(Value, frozen=True):
    """An address for each service; empty means unset."""

    http: str = ""
    rpc: str = ""
    serf: str = ""


class Ports(Value, frozen=True):
    """A port for each service; 0 lets the operating system pick one."""

    http: int = 4646
    rpc: int = 4647
    serf: int = 4648


class ServerJoin(Value, frozen=True):
    """The `server_join` block. `retry_max` excludes the first attempt; 0 retries forever."""

    start_join: Annotated[tuple[str, ...], KeyKind.REPLACED] = ()
    retry_join: Annotated[tuple[str, ...], KeyKind.REPLACED] = ()
    retry_max: int = 0
    retry_interval: float = 30.0


class ServerConfig(Redacted, frozen=True):
    """The `server` block.

    `encrypt` is a base64 gossip key of 16, 24 or 32 bytes, or empty. A `raft_protocol` of 0 selects
    version 3, or 2 if the stored data has that version. `authoritative_region` is the source of ACL
    policies and global tokens, and defaults to the server's own region.
    """

    enabled: bool = False
    bootstrap_expect: int = 0
    encrypt: str = ""
    raft_protocol: int = 0
    authoritative_region: str = ""
    non_voting_server: bool = False
    redundancy_zone: str = ""
    upgrade_version: str = ""
    start_join: tuple[str, ...] = ()
    retry_join: tuple[str, ...] = ()
    retry_max: int = 0
    retry_interval: float = 0.0
    """Deprecated in favour of `server_join`, like the three fields above; 0 means 30 s."""
    server_join: ServerJoin | None = None
    fake_jobs: bool = False
    """Whether to accept jobs and simulate running them (a swimnomad extension)."""
    graceful_timeout: float = GRACEFUL_TIMEOUT
    """Time limit of a graceful leave (a swimnomad extension)."""
    migrate_raft_ids: bool = False
    """Whether to convert data of Raft protocol 2 at startup (a swimnomad extension)."""
    remove_unknown_peers: bool = False
    """Whether a leader removes the Raft peers that are missing from its member list, even without
    `cleanup_dead_servers` (a swimnomad extension)."""

    @property
    def joining(self) -> ServerJoin:
        """The join settings, from either `server_join` or the deprecated fields."""
        if self.server_join is not None:
            return self.server_join
        return ServerJoin(
            self.start_join, self.retry_join, self.retry_max, self.retry_interval or 30.0
        )


class ClientConfig(Value, frozen=True):
    """The `client` block. `servers` are RPC addresses as `host` or `host:port`."""

    enabled: bool = False
    servers: tuple[str, ...] = ()
    server_join: ServerJoin | None = None


class Limits(Value, frozen=True):
    """The `limits` block. A value of 0 disables a limit or timeout.

    `monitors_max` is a swimnomad extension that caps concurrent log and event streams.
    """

    https_handshake_timeout: Annotated[float, KeyKind.DURATION_TEXT] = 5.0
    http_max_conns_per_client: int = 100
    rpc_handshake_timeout: Annotated[float, KeyKind.DURATION_TEXT] = 5.0
    rpc_max_conns_per_client: int = 100
    monitors_max: int = 250


class AclConfig(Redacted, frozen=True):
    """The `acl` block.

    Clients cache tokens for `token_ttl` seconds and policies for `policy_ttl` seconds. `enforced`
    is a swimnomad extension: turn it off to allow every request while tokens are being rolled out.
    `replication_token` is the secret of a management token of the authoritative region.
    `token_min_expiration_ttl` and `token_max_expiration_ttl` bound the lifetime of expiring tokens.
    """

    enabled: bool = False
    enforced: bool = True
    token_ttl: float = 30.0
    policy_ttl: float = 30.0
    token_min_expiration_ttl: float = 60.0
    token_max_expiration_ttl: float = 24 * 3600.0
    replication_token: Annotated[str, KeyKind.SECRET] = ""


class TlsConfig(Value, frozen=True):
    """The `tls` block: PEM file paths and certificate verification settings.

    RPC always uses mutual TLS. HTTPS requires a client certificate only if `verify_https_client` is
    set. With `verify_server_hostname`, an RPC server must be named `server.<region>.nomad`, and its
    caller must be a server or a client in the same region. `rpc_upgrade_mode` also accepts
    plaintext RPC connections. `tls_min_version` defaults to tls12. `tls_cipher_suites` is a
    comma-separated list of names from `ciphers.py`, and defaults to OpenSSL's list.
    """

    http: bool = False
    rpc: bool = False
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""
    verify_https_client: bool = False
    verify_server_hostname: bool = False
    rpc_upgrade_mode: bool = False
    tls_min_version: str = ""
    tls_cipher_suites: str = ""
    tls_prefer_server_cipher_suites: bool = False
    checksum: str = ""
    """MD5 checksum of the loaded PEM files, for `/v1/agent/self`; not a configuration key."""

    def validate(self) -> None:
        """Check the TLS version and cipher suites, and that the required files are set.

        Raises:
            ConfigError: A value is invalid or missing. The message names the key.
        """
        if self.tls_min_version and self.tls_min_version not in TLS_VERSIONS:
            raise ConfigError(
                f'tls.tls_min_version specifies unsupported TLS version "{self.tls_min_version}"; '
                f"expected one of {choices(self.tls_min_version, TLS_VERSIONS)}"
            )
        for name in split_suites(self.tls_cipher_suites):
            if name not in CIPHER_SUITES:
                raise ConfigError(
                    f'tls.tls_cipher_suites contains unsupported TLS cipher "{name}"; '
                    f"expected one of {choices(name, CIPHER_SUITES)}"
                )
        for name, reason in self._files_needed().items():
            if not getattr(self, name):
                raise ConfigError(f"{reason} requires tls.{name} to be set")

    def _files_needed(self) -> dict[str, str]:
        """Map each required file key to the setting that requires it."""
        if self.rpc:  # RPC always uses mutual TLS
            return dict.fromkeys(("ca_file", "cert_file", "key_file"), "tls.rpc")
        if not self.http:
            return {}
        needed = dict.fromkeys(("cert_file", "key_file"), "tls.http")
        if self.verify_https_client:
            needed["ca_file"] = "tls.verify_https_client"
        return needed


class GossipConfig(SettingsGiven, frozen=True, kw_only=True):
    """The `gossip` block (a swimnomad extension).

    It also has a field for every gossip setting, such as `probe_interval`. These override the
    profile and are not scaled; see `protocol/gossip_settings.py`.

    Attributes:
        scale: Multiplier for every duration in the profile.
        allow_any_serf: Accept members that are not Nomad servers.
        allow_faults: Enable fault injection through the HTTP API.
        compat: See `SwimConfig.compat`.
        label: The memberlist label.
        journal: File that records the protocol's inputs and effects; overwritten on each start.
        coordinates: Estimate round-trip times between members.
        rejoin_after_leave: Rejoin known members on restart even after leaving, as Nomad does.
        serf_rpc: IP address, with optional port, on which to serve the `serf` CLI.
        serf_rpc_auth: Auth token that Serf RPC clients must present.
        serf_rpc_gathers: Coalesce events for Serf RPC clients, as Serf agents do.
        name_conflict_vote: Resolve a name conflict by a vote on which server must shut down.
        policy: A user's policy, as `FILE.py:CLASS` or `MODULE:CLASS`.
        policy_source: The text of that file, which is then not read.
        policy_parameters: The policy's parameters. Durations are numbers of seconds.
        zone: The value of the tag `zone`, which policies read.
    """

    profile: str = "nomad"
    scale: Annotated[float, KeyKind.FLOAT] = 1.0
    allow_any_serf: bool = False
    allow_faults: bool = False
    compat: Literal["safe", "upstream"] = "safe"
    label: str = ""
    journal: str = ""
    coordinates: bool = True
    rejoin_after_leave: bool = True
    serf_rpc: str = ""
    serf_rpc_auth: str = ""
    serf_rpc_gathers: bool = False
    name_conflict_vote: bool = False
    policy: str = ""
    policy_source: str = ""
    policy_parameters: Mapping[str, str] = msgspec.field(default_factory=dict)
    zone: str = ""

    def policy_choice(self) -> PolicyChoice | UnsetType:
        """Return the agent's policy, if it has one. This reads its file, but runs nothing.

        Raises:
            ConfigError: The policy is malformed, or its module is missing.
        """
        if not self.policy:
            return UNSET
        name, _, kind = self.policy.rpartition(":")
        if not (name and kind.isidentifier()):
            raise ConfigError(
                f"gossip.policy is {self.policy!r}; expected FILE.py:CLASS or MODULE:CLASS"
            )
        module = module_with(name, self.policy_source) if self.policy_source else find_module(name)
        return PolicyChoice(Reference(module, kind), tuple(self.policy_parameters.items()))

    @property
    def serf_rpc_address(self) -> Address | None:
        """The listen address for Serf RPC, or None if it is disabled.

        Raises:
            ConfigError: `serf_rpc` is not an IP address.
        """
        if not self.serf_rpc:
            return None
        address = split_advertise(self.serf_rpc, SERF_RPC_PORT, "gossip.serf_rpc")
        if not is_ip(address.host):
            raise ConfigError(
                f"gossip.serf_rpc is {self.serf_rpc!r}; expected a local IP address "
                "with an optional port"
            )
        return address


class RpcConfig(Value, frozen=True):
    """The `rpc` block (a swimnomad extension): resource limits for the RPC port.

    It limits total connections, connections still in the handshake, open streams per session, and
    the size in bytes of one request or stream chunk. A reply may be 16 times larger.
    """

    connections_max: int = 4096
    handshakes_max: int = 1024
    streams_per_session: int = 1024
    message_bytes_max: int = 16 * 1024 * 1024


class HttpConfig(Value, frozen=True):
    """The `http` block (a swimnomad extension).

    `allowed_origins` lists the web origins, such as `https://tools.example:8443`, whose pages may
    use the HTTP API. `*` allows any origin. `allow_remote_keyring` lets other hosts read and change
    the gossip keys although neither ACLs nor client certificates protect them.
    """

    allowed_origins: tuple[str, ...] = ()
    allow_remote_keyring: bool = False
