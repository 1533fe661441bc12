"""What a product logs around memberlist's own messages."""

from __future__ import annotations

import re
from collections.abc import Mapping

import msgspec

from swimnomad.base.names import Value


class LogFormat(Value, frozen=True, kw_only=True):
    """Regular expressions for a product's log lines, in the syntax common to `re` and RE2.

    Except for `marks`, they are searched in the message, after JSON and logfmt are unquoted. An
    empty pattern matches nothing. Structured fields follow the message as ` key=value`.
    """

    marks: str
    """Text in a complete line that identifies the product."""
    starting: str = ""
    """A message before the process joins its own pool."""
    started: str = ""
    """A message right after that, for logs that lack `starting`."""
    stopping: str = ""
    """A message at a graceful stop."""
    name: str = ""
    """A message at the start whose group `name` is the writer's member name."""
    events: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The product's own gossip messages by `MessageKind`, with the groups of `LogMessage`."""
    random_names: bool = False
    """Whether a member gets a new name at each start."""
    hint: str = ""
    """What to do if the log has no gossip lines."""


def without_fields(pattern: str) -> str:
    """Return the part of a pattern before its first ` key=`, which also matches a quoted line."""
    return re.split(r" (?:node )?\S+=\(", pattern)[0]


SIGNALLED = r"Caught(?: signal: |: signal=)(?:interrupt|terminated)|Gracefully shutting down agent"
"""The message with which HashiCorp's agents stop."""

LOG_FORMATS: Mapping[str, LogFormat] = {
    "consul": LogFormat(
        marks=r"agent\.(?:server|client)|Consul agent|[ /]consul(?:\[\d+\]:|\])"
        r"|\] consul: |:8301\b",
        starting="Starting Consul agent",
        started="started state syncer",
        stopping=f"{SIGNALLED}|Graceful shutdown disabled",
        name="Node name: '(?P<name>.+)'",
    ),
    "nomad": LogFormat(
        marks=r'\] +(?:\S+\.go:\d+: )?nomad[.:]|"@module": ?"nomad|Nomad agent|\.global\b|:4648\b',
        starting="Starting Nomad agent",
        stopping=SIGNALLED,
    ),
    "serf": LogFormat(
        marks=r"Serf agent|agent: Received event: |agent\.ipc: ",
        starting="Starting Serf agent|Serf agent starting",
        stopping=f"{SIGNALLED}|requesting graceful leave from Serf",
        name="Node name: '(?P<name>.+)'",
    ),
    "dskit": LogFormat(
        marks=r"memberlist_(?:logger|client)\.go|memberlist TCPTransport|caller=log\.go:\d+ level="
        r"|Starting (?:Loki|Tempo)",
        stopping="received SIGINT/SIGTERM|leaving memberlist cluster",
        name=r"Using memberlist cluster (?:label and )?node name n(?:am|od)e=(?P<name>\S+)",
        events={"send-failed": r"WriteTo failed addr=(?P<address>\S+) err=(?P<detail>.*)"},
        random_names=True,
    ),
    "alertmanager": LogFormat(
        marks=r'component(?:=|": ?")cluster\b|Starting Alertmanager',
        starting="Starting Alertmanager",
        stopping="Received SIGTERM, exiting gracefully",
        events={
            "joined": r"NotifyJoin node=(?P<subject>\S+) addr=(?P<address>\S+)",
            "gone": r"NotifyLeave node=(?P<subject>\S+) addr=(?P<address>\S+)",
        },
        random_names=True,
        hint="Alertmanager logs gossip only with --log.level=debug",
    ),
    "weaviate": LogFormat(
        marks=r'msg"?[:=] ?" memberlist: |Serving weaviate|"build_wv_version"',
        started="Serving weaviate at",
        stopping="Stopped serving weaviate",
    ),
    "swarm": LogFormat(
        marks=r'dockerd|\btime="[^"]+" level=\w+ msg="(?:memberlist: |Node |New memberlist)',
        stopping="Processing signal '(?:terminated|interrupt)'",
        name=r"(?:will use memberlist nodeID:|Gossip cluster hostname )(?P<name>\S+)",
        events={
            "joined": r"Node (?P<subject>[\w.-]+)/(?P<address>\S+), joined gossip cluster",
            "gone": r"Node (?P<subject>[\w.-]+)/(?P<address>\S+), left gossip cluster",
        },
        random_names=True,
    ),
    "metallb": LogFormat(
        marks=r'"component": ?"Member[Ll]ist"|MetalLB speaker|"node event"',
        starting="MetalLB speaker starting",
        stopping="starting shutdown|leaving Member[Ll]ist cluster",
        events={
            "joined": r"NodeJoin node name=(?P<subject>\S+) node addr=(?P<address>\S+)",
            "gone": r"NodeLeave node name=(?P<subject>\S+) node addr=(?P<address>\S+)",
        },
    ),
}
