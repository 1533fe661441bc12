"""Separate Consul's LAN and WAN pools, and give a server the same name in both."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reading.records import LogStream

_WAN_PORT = ":8302"


def separate_pools(streams: Sequence[LogStream]) -> None:
    """Set the pool where the lines do not name it, and remove `.DATACENTER` from WAN names.

    A name that is used in several datacenters keeps its suffix, and gets it in the LAN pool too.
    """
    events = [event for stream in streams for event in _events(stream)]
    names = {name for event in events for name in (event.subject, event.other)}
    # Before 1.7, Consul did not log the pool. A server is then known as `NAME` and `NAME.DC`.
    suffixes = {
        name.rpartition(".")[2] for name in names if name.rpartition(".")[0] in names - {""}
    }
    for stream in streams:
        for event in _events(stream) if not stream.names_pools else ():
            _, dot, suffix = (event.subject or event.other).rpartition(".")
            if (dot and suffix in suffixes) or event.address.endswith(_WAN_PORT):
                event.pool = "wan"
    datacenters = defaultdict(set)
    for name in {
        n for event in events if event.pool == "wan" for n in (event.subject, event.other)
    }:
        base, _, datacenter = name.rpartition(".")
        datacenters[base].add(datacenter)
    reused = {base for base, found in datacenters.items() if base and len(found) > 1}
    for stream in streams:
        own = _own_datacenter(stream) if reused else ""
        for event in _events(stream):
            event.subject = _renamed(event.subject, event.pool, reused, own)
            event.other = _renamed(event.other, event.pool, reused, own)


def _events(stream: LogStream) -> Iterator[LogEvent]:
    return (record.event for record in stream.records if record.event is not None)


def _own_datacenter(stream: LogStream) -> str:
    """Return the datacenter of a server that the stream shows at one address in both pools."""
    joins = [event for event in _events(stream) if event.kind is MessageKind.JOINED]
    local = {(event.subject, event.address) for event in joins if event.pool == "lan"}
    for event in joins:
        base, _, datacenter = event.subject.rpartition(".")
        if event.pool == "wan" and (base, event.address) in local:
            return datacenter
    return ""


def _renamed(name: str, pool: str, reused: set[str], datacenter: str) -> str:
    if pool == "lan":
        return f"{name}.{datacenter}" if datacenter and name in reused else name
    base = name.rpartition(".")[0]
    return name if not base or base in reused else base
