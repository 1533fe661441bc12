"""The blocks of an agent's configuration, as frozen values; `AgentConfig` holds them.

Durations are seconds.
"""

from __future__ import annotations

from typing import Annotated, Literal

from swimnomad.base.names import Address, Redacted, Value
from swimnomad.base.suggestions import choices
from swimnomad.errors import ConfigError
from swimnomad.nomad.config.addresses import is_ip, split_advertise
from swimnomad.nomad.config.ciphers import CIPHER_SUITES, TLS_VERSIONS, split_suites
from swimnomad.nomad.config.gossip_settings import SettingsGiven
from swimnomad.nomad.config.keys import KeyKind

SERF_RPC_PORT = 7373
"""The port on which the `serf` command line looks for an agent by default."""
CLOUD_MARK = "provider="
"""Begins the texts with which Nomad asks a cloud's API for servers."""


class Hosts(Value, frozen=True):
    """One text for each service; empty means not set."""

    http: str = ""
    rpc: str = ""
    serf: str = ""


class Ports(Value, frozen=True):
    """One port for each service, 0 … 65,535; 0 lets the system choose."""

    http: int = 4646
    rpc: int = 4647
    serf: int = 4648


class ServerJoin(Value, frozen=True):
    """The servers to join. `retry_max` 0 means for ever; with n there are n + 1 attempts in all."""

    start_join: Annotated[tuple[str, ...], KeyKind.REPLACED] = ()
    retry_join: Annotated[tuple[str, ...], KeyKind.REPLACED] = ()
    retry_max: int = 0
    retry_interval: float = 30.0


class ServerConfig(Redacted, frozen=True):
    """The `server` block.

    `encrypt` is a base64 gossip key of 16, 24 or 32 bytes, or empty. `raft_protocol` 0 means not
    set, which is 2. `authoritative_region` is the one whose policies and global tokens hold; empty
    means the own one.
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
    """The four above are the old style; 0 for the interval means 30 s."""
    server_join: ServerJoin | None = None
    fake_jobs: bool = False
    """Whether jobs are accepted and imitated. Nomad has no such key."""

    @property
    def joining(self) -> ServerJoin:
        """The servers to join, whichever style the configuration used."""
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
    """The `limits` block. 0 connections or monitors means no limit, 0 s no deadline.

    `monitors_max` is our own: logs and events that one agent streams at a time, to anybody.
    """

    https_handshake_timeout: Annotated[float, KeyKind.DURATION_TEXT] = 5.0
    http_max_conns_per_client: int = 100
    rpc_handshake_timeout: Annotated[float, KeyKind.DURATION_TEXT] = 5.0
    rpc_max_conns_per_client: int = 100
    monitors_max: int = 250


class AclConfig(Redacted, frozen=True):
    """The `acl` block: whether tokens and policies are kept, and whether they are obeyed.

    A client remembers for `token_ttl` and `policy_ttl` seconds what servers say. `enforced` is our
    own: without it everybody who reaches the API may do everything, until all have their tokens.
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
    """The `tls` block: paths of PEM files, and who must show a certificate of `ca_file`.

    RPC is mutual: both ends always do. An HTTPS client does if `verify_https_client` is set.
    `verify_server_hostname` adds roles to RPC: the called agent must be named
    `server.<region>.nomad`, and the caller must be a server, or a client of the own region.
    With `rpc_upgrade_mode` RPC serves plain connections too. An empty `tls_min_version` is tls12;
    `tls_cipher_suites` are names as in `ciphers.py`, with commas between them; empty means
    OpenSSL's own choice.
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
    """MD5 of what the files held when they were read, as `/v1/agent/self` shows it. No key of a
    file: the reader of the files puts it here."""

    def validate(self) -> None:
        """Check versions, suites and that the files are named that TLS needs.

        Raises:
            ConfigError: Naming the key, what was found and what is allowed.
        """
        if self.tls_min_version and self.tls_min_version not in TLS_VERSIONS:
            raise ConfigError(
                f'tls.tls_min_version is an unsupported TLS version "{self.tls_min_version}"; '
                f"allowed are {choices(self.tls_min_version, TLS_VERSIONS)}"
            )
        for name in split_suites(self.tls_cipher_suites):
            if name not in CIPHER_SUITES:
                raise ConfigError(
                    f'tls.tls_cipher_suites has an unsupported TLS cipher "{name}"; '
                    f"allowed are {choices(name, CIPHER_SUITES)}"
                )
        for name, reason in self._files_needed().items():
            if not getattr(self, name):
                raise ConfigError(f"{reason} needs tls.{name}, which is not set")

    def _files_needed(self) -> dict[str, str]:
        """The keys that must name a file, and which other key wants that."""
        if self.rpc:  # both ends verify each other, always
            return dict.fromkeys(("ca_file", "cert_file", "key_file"), "tls.rpc")
        if not self.http:
            return {}
        needed = dict.fromkeys(("cert_file", "key_file"), "tls.http")
        if self.verify_https_client:
            needed["ca_file"] = "tls.verify_https_client"
        return needed


class GossipConfig(SettingsGiven, frozen=True, kw_only=True):
    """The `gossip` block, our own.

    Besides the fields here it has one for each setting of the gossip layers, as `probe_interval`,
    which wins over the profile and is not scaled; see `gossip_settings.py`.

    `scale` multiplies every duration of the profile. `allow_any_serf` admits members that are no
    Nomad servers. `allow_faults` opens the fault shim to the HTTP API. `compat` is that of
    `SwimConfig`, `label` the memberlist label. `journal` names a file for everything that the
    protocol core is given and asks for; it is written anew at each start. `coordinates` estimates
    round trips between members. `rejoin_after_leave` lets a server that left rejoin the members
    it knew when it starts again, as Nomad's always do. `serf_rpc` is where Serf's own command line
    is answered, an IP address with a port or without; `serf_rpc_auth` is the key its users need,
    and `serf_rpc_gathers` sends them events in batches, as Serf agents do.
    `name_conflict_vote` lets the others decide which of two servers of one name has to stop.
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

    @property
    def serf_rpc_address(self) -> Address | None:
        """Where Serf's command line is answered; None for nowhere.

        Raises:
            ConfigError: It is no address.
        """
        if not self.serf_rpc:
            return None
        address = split_advertise(self.serf_rpc, SERF_RPC_PORT, "gossip.serf_rpc")
        if not is_ip(address.host):
            raise ConfigError(
                f"gossip.serf_rpc is {self.serf_rpc!r}; allowed is an IP address of this host, "
                "with a port or without"
            )
        return address


class RpcConfig(Value, frozen=True):
    """The `rpc` block, our own: bounds of the RPC port that Nomad has no names for.

    Connections of all clients together, those of them that have not said what they are yet, live
    streams that a peer may have on one session, bytes of one request or piece of a stream.
    A reply may have 16 times as many bytes.
    """

    connections_max: int = 4096
    handshakes_max: int = 1024
    streams_per_session: int = 1024
    message_bytes_max: int = 16 * 1024 * 1024


class HttpConfig(Value, frozen=True):
    """The `http` block, our own.

    `allowed_origins` are those of web pages of other sites that may change something through the
    HTTP API, as browsers write them (`https://tools.example:8443`); `*` is any.
    """

    allowed_origins: tuple[str, ...] = ()
