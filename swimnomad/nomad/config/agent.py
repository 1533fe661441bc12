"""The immutable configuration of an agent, and values derived from it.

The keys are those of a Nomad agent configuration file, plus a few swimnomad extensions. `load.py`
merges and validates them from files and flags. Durations are in seconds.

One default differs from Nomad on purpose: an agent binds to 127.0.0.1 rather than all interfaces,
so nothing listens on the network unless configured to.
"""

import platform
import re
from collections.abc import Mapping
from typing import Literal

import msgspec

from swimnomad.base.durations import parse_duration
from swimnomad.base.names import PORT_MAX, Address
from swimnomad.base.suggestions import choices, did_you_mean
from swimnomad.base.values import Redacted
from swimnomad.errors import ConfigError, UsageError
from swimnomad.nomad.config import blocks
from swimnomad.nomad.config.addresses import first_private_address, is_unspecified, split_advertise
from swimnomad.nomad.config.tags import NOMAD_VERSION
from swimnomad.protocol.gossip_settings import check_for_agents, given_settings, serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import PROFILES, ZONE_TAG, SwimConfig, profile_settings
lazy from swimnomad.nomad.config.origins import check_origin

Service = Literal["http", "rpc", "serf"]
"""The services that an agent listens on."""
NODE_ID_BITS = 128
"""The size of a node ID, which is a UUID."""

_HEADER_NAME = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_HEADER_VALUE = re.compile(r"[\t\x20-\x7e\xa0-\xff]*")
_HEADERS_TAKEN = ("connection", "content-length", "date", "transfer-encoding", "upgrade")
"""Headers set by the HTTP server itself; duplicating one would corrupt every response."""

LOG_LEVELS = ("TRACE", "DEBUG", "INFO", "WARN", "ERROR")
SYSLOG_FACILITIES = (
    *("KERN", "USER", "MAIL", "DAEMON", "AUTH", "SYSLOG", "LPR", "NEWS", "UUCP", "CRON"),
    *("AUTHPRIV", "FTP", *(f"LOCAL{number}" for number in range(8))),
)


class AgentConfig(Redacted, frozen=True):
    """The complete configuration of an agent."""

    region: str = "global"
    datacenter: str = "dc1"
    name: str = ""
    """Node name; defaults to the host name."""
    data_dir: str = ""
    bind_addr: str = "127.0.0.1"
    addresses: blocks.Hosts = blocks.Hosts()
    advertise: blocks.Hosts = blocks.Hosts()
    ports: blocks.Ports = blocks.Ports()
    log_level: str = "INFO"
    log_json: bool = False
    log_file: str = ""
    """Log file path, or a directory if it ends with a slash; empty disables file logging."""
    log_rotate_bytes: int = 0
    """Size in bytes at which the log file is rotated; 0 disables rotation by size."""
    log_rotate_duration: str = ""
    """Age at which the log file is rotated; defaults to 24h, and 0 disables rotation by age."""
    log_rotate_max_files: int = 0
    """Number of rotated log files to keep; 0 keeps all of them."""
    enable_syslog: bool = False
    syslog_facility: str = "LOCAL0"
    leave_on_interrupt: bool = False
    leave_on_terminate: bool = False
    enable_debug: bool = False
    dev_mode: bool = False
    server: blocks.ServerConfig = blocks.ServerConfig()
    client: blocks.ClientConfig = blocks.ClientConfig()
    limits: blocks.Limits = blocks.Limits()
    acl: blocks.AclConfig = blocks.AclConfig()
    tls: blocks.TlsConfig = blocks.TlsConfig()
    gossip: blocks.GossipConfig = blocks.GossipConfig()
    rpc: blocks.RpcConfig = blocks.RpcConfig()
    http: blocks.HttpConfig = blocks.HttpConfig()
    http_api_response_headers: Mapping[str, str] = msgspec.field(default_factory=dict)
    foreign: Mapping[str, object] = msgspec.field(default_factory=dict)
    """Keys for Nomad features that swimnomad does not implement, by dotted path.

    They are accepted and shown in `/v1/agent/self`. See `schema.READ_HERE` for the few that are
    used.
    """
    files: tuple[str, ...] = ()
    """The configuration files that were loaded, in order."""

    @property
    def node_name(self) -> str:
        """The node name without the region suffix."""
        return self.name or platform.node()

    @property
    def member_name(self) -> str:
        """Name of this node in the gossip pool: `<node>.<region>`."""
        return f"{self.node_name}.{self.region}"

    @property
    def durable_dir(self) -> str:
        """The directory for persistent state; empty if nothing is persisted, as in dev mode."""
        return "" if self.dev_mode else self.data_dir

    @property
    def rejoins_after_leave(self) -> bool:
        """Whether a server that left rejoins its previous peers on restart.

        Nomad 1.0.4 always rejoins, so this is true unless either `rejoin_after_leave` key is false.
        """
        return self.gossip.rejoin_after_leave and bool(
            self.foreign.get("server.rejoin_after_leave", True)
        )

    @property
    def authoritative_region(self) -> str:
        """The region that is the source of truth for ACL policies and global tokens."""
        return self.server.authoritative_region or self.region

    def bind(self, service: Service) -> Address:
        """Return the address that a service listens on."""
        host: str = getattr(self.addresses, service) or self.bind_addr
        return Address(host, getattr(self.ports, service))

    def advertised(self, service: Service) -> Address:
        """Return the address that other nodes should use to reach a service.

        `advertise` takes precedence, and its port defaults to the service's port. A service bound
        to all interfaces advertises the host's first private address.

        Raises:
            ConfigError: `advertise` is malformed, or the service is bound to all interfaces and the
                host has no private address.
        """
        bound = self.bind(service)
        if text := getattr(self.advertise, service):
            return split_advertise(text, bound.port, f"advertise.{service}")
        if not is_unspecified(bound.host):
            return bound
        if host := first_private_address():
            return Address(host, bound.port)
        raise ConfigError(
            f"advertise.{service} must be set: {bound.host} cannot be advertised, "
            "and this host has no private address"
        )

    @property
    def raft_address(self) -> Address:
        """The address that other servers use for Raft and RPC.

        Servers combine the gossip host with the port of `advertise.rpc`. Clients use the full
        `advertise.rpc` address.
        """
        return Address(self.advertised("serf").host, self.advertised("rpc").port)

    def server_tags(self, node_id: str) -> dict[str, str]:
        """Return this server's Serf tags, omitting `id` if `node_id` is empty."""
        rpc = self.advertised("rpc")
        server = self.server
        tags = {
            "role": "nomad",
            "region": self.region,
            "dc": self.datacenter,
            "vsn": "1",
            "mvn": "1",
            "build": NOMAD_VERSION,
            "raft_vsn": str(server.raft_protocol or 3),
            "id": node_id,
            "rpc_addr": rpc.host,
            "port": str(rpc.port),
            # As in Nomad, a single server sets both `bootstrap` and `expect`.
            "bootstrap": "1" if server.bootstrap_expect == 1 else "",
            "expect": str(server.bootstrap_expect or ""),
            "nonvoter": "1" if server.non_voting_server else "",
            "ap_zone": server.redundancy_zone,
            "ap_version": server.upgrade_version,
            ZONE_TAG: self.gossip.zone,
        }
        optional = ("id", "bootstrap", "expect", "nonvoter", "ap_zone", "ap_version", ZONE_TAG)
        return {key: value for key, value in tags.items() if value or key not in optional}

    def serf_config(self, node_id: str = "") -> SerfConfig:
        """Build the gossip configuration from the profile and Nomad's Serf overrides.

        Args:
            node_id: The value of the `id` tag, which is omitted if this is empty.

        Raises:
            UsageError: The profile or its scale is invalid.
        """
        settings = profile_settings(self.gossip.profile, self.gossip.scale)
        swim = msgspec.convert(
            {
                **settings,
                "name": self.member_name,
                "label": self.gossip.label,
                "compat": self.gossip.compat,
            },
            SwimConfig,
        )
        config = SerfConfig(
            swim=msgspec.structs.replace(swim, policy=self.gossip.policy_choice()),
            tags=self.server_tags(node_id),
            protocol_version=4,
            reconnect_timeout=72 * 3600.0,
            coordinates=self.gossip.coordinates,
            name_conflict_vote=self.gossip.name_conflict_vote,
        )
        return serf_settings(given_settings(self.gossip), config)

    def validate(self) -> None:
        """Check the constraints that the field types cannot express.

        Raises:
            ConfigError: A value is invalid. The message names the key.
        """
        for service in ("http", "rpc", "serf"):
            port = getattr(self.ports, service)
            if not 0 <= port <= PORT_MAX:
                raise ConfigError(f"ports.{service} is {port}; expected 0 to {PORT_MAX}")
        if self.log_level.upper() not in LOG_LEVELS:
            raise ConfigError(
                f"Invalid log level: {self.log_level}. Valid log levels are: "
                f"[{' '.join(LOG_LEVELS)}]{did_you_mean(self.log_level, LOG_LEVELS)}"
            )
        for key, text in (("Region", self.region), ("Datacenter", self.datacenter)):
            if "\0" in text:
                raise ConfigError(f"{key} contains invalid characters")
        if not self.server.graceful_timeout > 0:
            raise ConfigError("server.graceful_timeout must be greater than 0s")
        self._validate_log_outputs()
        self.tls.validate()
        if self.gossip.profile not in PROFILES:
            allowed = choices(self.gossip.profile, PROFILES)
            raise ConfigError(
                f"gossip.profile is {self.gossip.profile!r}; expected one of {allowed}"
            )
        if not 0 < self.gossip.scale < float("inf"):
            raise ConfigError(f"gossip.scale is {self.gossip.scale}; it must be greater than 0")
        try:
            check_for_agents(given_settings(self.gossip))
        except UsageError as error:
            raise ConfigError(f"gossip.{error}") from None
        if not self.gossip.policy and (self.gossip.policy_source or self.gossip.policy_parameters):
            raise ConfigError("gossip.policy_source and policy_parameters require gossip.policy")
        if self.gossip.serf_rpc_address is not None:
            self._validate_serf_rpc()
        for name in self.rpc.__struct_fields__:
            value = getattr(self.rpc, name)
            if value < 1:
                raise ConfigError(f"rpc.{name} is {value}; it must be at least 1")
        for origin in self.http.allowed_origins:
            check_origin(origin, "http.allowed_origins")
        for name, value in self.http_api_response_headers.items():
            if not _HEADER_NAME.fullmatch(name) or name.lower() in _HEADERS_TAKEN:
                raise ConfigError(
                    f"http_api_response_headers contains an invalid or reserved header: {name!r}"
                )
            if not _HEADER_VALUE.fullmatch(value):
                raise ConfigError(
                    f"http_api_response_headers contains an invalid value for {name}: {value!r}; "
                    "expected printable Latin-1 characters"
                )

    def _validate_log_outputs(self) -> None:
        try:
            parse_duration(self.log_rotate_duration or "0")
        except UsageError:
            raise ConfigError(
                f"log_rotate_duration is {self.log_rotate_duration!r}; "
                'expected a duration such as "24h"'
            ) from None
        facility = self.syslog_facility.upper()
        if self.enable_syslog and facility not in SYSLOG_FACILITIES:
            allowed = choices(facility, SYSLOG_FACILITIES)
            raise ConfigError(
                f"syslog_facility is {self.syslog_facility!r}; expected one of {allowed}"
            )

    def _validate_serf_rpc(self) -> None:
        if not self.server.enabled:
            raise ConfigError("gossip.serf_rpc requires server mode; clients do not gossip")
        if self.acl.enabled and not self.gossip.serf_rpc_auth:
            raise ConfigError(
                "gossip.serf_rpc does not check ACL tokens; set gossip.serf_rpc_auth "
                "when acl.enabled is true"
            )
