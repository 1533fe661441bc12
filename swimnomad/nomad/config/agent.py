"""The configuration of one agent as frozen values, with a few derived facts.

The keys are those of a Nomad agent's configuration file, plus a few of our own.
Values here are already merged and checked; `load.py` makes them from files and flags. Durations
are seconds.

One default differs from Nomad on purpose: an agent binds 127.0.0.1 and not all interfaces, so
nothing listens on the network unless configured to.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from typing import Literal

import msgspec

from swimnomad.base.durations import parse_duration
from swimnomad.base.names import PORT_MAX, Address, Redacted
from swimnomad.base.suggestions import choices, did_you_mean
from swimnomad.errors import ConfigError, UsageError
from swimnomad.nomad.config.addresses import first_private_address, is_unspecified, split_advertise
from swimnomad.nomad.config.blocks import (
    AclConfig,
    ClientConfig,
    GossipConfig,
    Hosts,
    HttpConfig,
    Limits,
    Ports,
    RpcConfig,
    ServerConfig,
    TlsConfig,
)
from swimnomad.nomad.config.gossip_settings import (
    check_for_agents,
    given_settings,
    serf_settings,
)
from swimnomad.nomad.config.origins import check_origin
from swimnomad.nomad.config.tags import NOMAD_VERSION
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import PROFILES, SwimConfig, profile_settings

Service = Literal["http", "rpc", "serf"]
"""The three things an agent listens for."""

_HEADER_NAME = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_HEADER_VALUE = re.compile(r"[\t\x20-\x7e\xa0-\xff]*")
_HEADERS_TAKEN = ("connection", "content-length", "date", "transfer-encoding", "upgrade")
"""Headers that belong to the connection: a second one would break every answer."""

LOG_LEVELS = ("TRACE", "DEBUG", "INFO", "WARN", "ERROR")
SYSLOG_FACILITIES = (
    *("KERN", "USER", "MAIL", "DAEMON", "AUTH", "SYSLOG", "LPR", "NEWS", "UUCP", "CRON"),
    *("AUTHPRIV", "FTP", *(f"LOCAL{number}" for number in range(8))),
)


class AgentConfig(Redacted, frozen=True):
    """The whole configuration of one agent."""

    region: str = "global"
    datacenter: str = "dc1"
    name: str = ""
    """Node name; empty means the host's name."""
    data_dir: str = ""
    bind_addr: str = "127.0.0.1"
    addresses: Hosts = Hosts()
    advertise: Hosts = Hosts()
    ports: Ports = Ports()
    log_level: str = "INFO"
    log_json: bool = False
    log_file: str = ""
    """Where the log is written besides standard output: stem and suffix of its files, or their
    folder if it ends with a slash. Empty means nowhere."""
    log_rotate_bytes: int = 0
    """Size from which on another file is begun; 0 for any size."""
    log_rotate_duration: str = ""
    """Age from which on another file is begun, as written; 0 for any age, empty means 24h."""
    log_rotate_max_files: int = 0
    """Files that stay beside the one in use; 0 for all."""
    enable_syslog: bool = False
    syslog_facility: str = "LOCAL0"
    leave_on_interrupt: bool = False
    leave_on_terminate: bool = False
    enable_debug: bool = False
    dev_mode: bool = False
    server: ServerConfig = ServerConfig()
    client: ClientConfig = ClientConfig()
    limits: Limits = Limits()
    acl: AclConfig = AclConfig()
    tls: TlsConfig = TlsConfig()
    gossip: GossipConfig = GossipConfig()
    rpc: RpcConfig = RpcConfig()
    http: HttpConfig = HttpConfig()
    http_api_response_headers: Mapping[str, str] = msgspec.field(default_factory=dict)
    foreign: Mapping[str, object] = msgspec.field(default_factory=dict)
    """Accepted keys of parts of Nomad that this version does not have, by dotted path. They are
    shown in `/v1/agent/self` and change nothing else."""
    files: tuple[str, ...] = ()
    """The files this was read from, in order."""

    @property
    def node_name(self) -> str:
        """Name of this node without its region."""
        return self.name or os.uname().nodename

    @property
    def member_name(self) -> str:
        """Name of this node in the gossip pool: `<node>.<region>`."""
        return f"{self.node_name}.{self.region}"

    @property
    def durable_dir(self) -> str:
        """Where the agent keeps what must outlive it; empty for nowhere, as in dev mode."""
        return "" if self.dev_mode else self.data_dir

    @property
    def authoritative_region(self) -> str:
        """The region whose policies and global tokens hold here."""
        return self.server.authoritative_region or self.region

    def bind(self, service: Service) -> Address:
        """Where a service listens."""
        host: str = getattr(self.addresses, service) or self.bind_addr
        return Address(host, getattr(self.ports, service))

    def advertised(self, service: Service) -> Address:
        """The address of a service as others shall use it.

        `advertise` wins, its port defaults to the service's own. A bind to all interfaces is
        advertised as the first private address of this host.

        Raises:
            ConfigError: If the value of `advertise` is no address, or a bind to all interfaces
                meets a host without a private address.
        """
        bound = self.bind(service)
        if text := getattr(self.advertise, service):
            return split_advertise(text, bound.port, f"advertise.{service}")
        if not is_unspecified(bound.host):
            return bound
        if host := first_private_address():
            return Address(host, bound.port)
        raise ConfigError(
            f"advertise.{service} is not set, {bound.host} is not an address others can use, "
            "and this host has no private address: set it"
        )

    @property
    def raft_address(self) -> Address:
        """Where other servers reach this one, for Raft and for requests.

        The address is that of gossip; `advertise.rpc` gives them the port only, and clients both.
        """
        return Address(self.advertised("serf").host, self.advertised("rpc").port)

    def server_tags(self, node_id: str) -> dict[str, str]:
        """Tags of this agent as a server; `node_id` empty leaves `id` out."""
        rpc = self.advertised("rpc")
        server = self.server
        tags = {
            "role": "nomad",
            "region": self.region,
            "dc": self.datacenter,
            "vsn": "1",
            "mvn": "1",
            "build": NOMAD_VERSION,
            "raft_vsn": str(server.raft_protocol or 2),
            "id": node_id,
            "rpc_addr": rpc.host,
            "port": str(rpc.port),
            # Both stand there together for a single server, as Nomad does it.
            "bootstrap": "1" if server.bootstrap_expect == 1 else "",
            "expect": str(server.bootstrap_expect or ""),
            "nonvoter": "1" if server.non_voting_server else "",
            "ap_zone": server.redundancy_zone,
            "ap_version": server.upgrade_version,
        }
        optional = ("id", "bootstrap", "expect", "nonvoter", "ap_zone", "ap_version")
        return {key: value for key, value in tags.items() if value or key not in optional}

    def serf_config(self, node_id: str = "") -> SerfConfig:
        """Settings of the gossip core: the profile, with Nomad's overrides of Serf.

        Args:
            node_id: The server's identifier, for the tag `id`; empty leaves the tag out.

        Raises:
            UsageError: If the profile or its scale is not allowed.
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
            swim=swim,
            tags=self.server_tags(node_id),
            protocol_version=4,
            reconnect_timeout=72 * 3600.0,
            coordinates=self.gossip.coordinates,
            name_conflict_vote=self.gossip.name_conflict_vote,
        )
        return serf_settings(given_settings(self.gossip), config)

    def validate(self) -> None:
        """Check what a type cannot say.

        Raises:
            ConfigError: Naming the key, what was found and what is allowed.
        """
        for service in ("http", "rpc", "serf"):
            port = getattr(self.ports, service)
            if not 0 <= port <= PORT_MAX:
                raise ConfigError(f"ports.{service} is {port}; allowed are 0 to {PORT_MAX}")
        if self.log_level.upper() not in LOG_LEVELS:
            raise ConfigError(
                f"Invalid log level: {self.log_level}. Valid log levels are: "
                f"[{' '.join(LOG_LEVELS)}]{did_you_mean(self.log_level, LOG_LEVELS)}"
            )
        for key, text in (("Region", self.region), ("Datacenter", self.datacenter)):
            if "\0" in text:
                raise ConfigError(f"{key} contains invalid characters")
        self._validate_log_outputs()
        self.tls.validate()
        if self.gossip.profile not in PROFILES:
            allowed = choices(self.gossip.profile, PROFILES)
            raise ConfigError(f"gossip.profile is {self.gossip.profile!r}; allowed are {allowed}")
        if not 0 < self.gossip.scale < float("inf"):
            raise ConfigError(f"gossip.scale is {self.gossip.scale}; it must be above 0")
        try:
            check_for_agents(given_settings(self.gossip))
        except UsageError as error:
            raise ConfigError(f"gossip.{error}") from None
        if self.gossip.serf_rpc_address is not None:
            self._validate_serf_rpc()
        for name in self.rpc.__struct_fields__:
            value = getattr(self.rpc, name)
            if value < 1:
                raise ConfigError(f"rpc.{name} is {value}; it must be 1 or more")
        for origin in self.http.allowed_origins:
            check_origin(origin, "http.allowed_origins")
        for name, value in self.http_api_response_headers.items():
            if not _HEADER_NAME.fullmatch(name) or name.lower() in _HEADERS_TAKEN:
                raise ConfigError(
                    f"http_api_response_headers has {name!r}, which is no name of a header "
                    "that can be added"
                )
            if not _HEADER_VALUE.fullmatch(value):
                raise ConfigError(
                    f"http_api_response_headers has {value!r} for {name}; allowed are printable "
                    "Latin-1 characters"
                )

    def _validate_log_outputs(self) -> None:
        try:
            parse_duration(self.log_rotate_duration or "0")
        except UsageError:
            raise ConfigError(
                f"log_rotate_duration is {self.log_rotate_duration!r}; "
                'allowed is a duration such as "24h"'
            ) from None
        facility = self.syslog_facility.upper()
        if self.enable_syslog and facility not in SYSLOG_FACILITIES:
            allowed = choices(facility, SYSLOG_FACILITIES)
            raise ConfigError(f"syslog_facility is {self.syslog_facility!r}; allowed are {allowed}")

    def _validate_serf_rpc(self) -> None:
        if not self.server.enabled:
            raise ConfigError("gossip.serf_rpc is set, but only servers gossip: this is a client")
        if self.acl.enabled and not self.gossip.serf_rpc_auth:
            raise ConfigError(
                "gossip.serf_rpc knows no ACL tokens, and acl.enabled is set: it needs "
                "gossip.serf_rpc_auth"
            )
