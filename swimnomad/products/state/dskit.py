"""The state of a dskit instance: its `/memberlist` page and the status pages of its rings.

The format was checked on dskit itself. The paths are from the HTTP API references of Loki, Mimir
and Tempo. Each component serves only some of the rings.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial

import msgspec
from msgspec.structs import replace

from swimnomad.products.state.api import Requests, StateApi
from swimnomad.products.state.views import Member, NodeView, RingEntry

_MEMBERLIST = "/memberlist"
_STORED_RINGS = tuple(
    f"{_MEMBERLIST}?viewKey={key}&format=json" for key in ("collectors/ring", "ring")
)
"""The ingesters' ring as it is stored, under each of its default keys."""
_LEAVING = 1
_RANDOM_SUFFIX = re.compile(r"-[0-9a-f]{8}$")


class _Member(msgspec.Struct, rename="pascal"):
    name: str
    addr: str
    port: int


class _Memberlist(msgspec.Struct, rename="pascal"):
    sorted_members: list[_Member]


class _Shard(msgspec.Struct):
    id: str
    state: str
    address: str
    timestamp: str = ""


class _Ring(msgspec.Struct):
    shards: list[_Shard] | None
    now: str = ""


class _Instance(msgspec.Struct):
    state: int = 0


class _StoredRing(msgspec.Struct):
    ingesters: dict[str, _Instance]


async def _read_node(rings: Sequence[str], requests: Requests) -> NodeView:
    view = NodeView()
    if page := await requests.get(_MEMBERLIST, _Memberlist):
        view = NodeView(members=tuple(map(_member, page.sorted_members)))
    pages = {path: await requests.get(path, _Ring, is_optional=True) for path in rings}
    if not any(pages.values()):
        return view
    entries = [
        _entry(path, ring, shard)
        for path, ring in pages.items()
        if ring is not None
        for shard in ring.shards or ()
    ]
    if any(entry.is_unhealthy for entry in entries):
        leaving = await _leaving_ids(requests)
        entries = [replace(entry, is_leaving=entry.id in leaving) for entry in entries]
    return replace(view, ring_entries=tuple(entries))


def _member(member: _Member) -> Member:
    name = _RANDOM_SUFFIX.sub("", member.name)
    return Member(name=name, full_name=member.name, host=member.addr, port=member.port)


def _entry(path: str, ring: _Ring, shard: _Shard) -> RingEntry:
    age = None
    with suppress(ValueError, TypeError):  # Older versions format times for people.
        heartbeat, now = map(datetime.fromisoformat, (shard.timestamp, ring.now))
        age = round((now - heartbeat).total_seconds(), 1)
    is_unhealthy = shard.state.upper() == "UNHEALTHY"
    return RingEntry(
        ring=path, id=shard.id, address=shard.address, is_unhealthy=is_unhealthy, age=age
    )


async def _leaving_ids(requests: Requests) -> set[str]:
    """Return the instances that were shut down cleanly, which a status page shows as unhealthy."""
    for path in _STORED_RINGS:
        if stored := await requests.get(path, _StoredRing, is_optional=True):
            return {name for name, entry in stored.ingesters.items() if entry.state == _LEAVING}
    return set()


def _api(fingerprints: Mapping[str, str], *components: str) -> StateApi:
    names = ("ingester", "distributor", "compactor", *components)
    rings = ("/ring", *(f"/{name}/ring" for name in names))
    return StateApi(
        fingerprints=fingerprints,
        paths=dict.fromkeys((_MEMBERLIST, *_STORED_RINGS, *rings), ""),
        read_node=partial(_read_node, rings),
        port_at=("server.http_listen_port", "-server.http-listen-port"),
    )


LOKI_API = _api(
    {_MEMBERLIST: "SortedMembers|[Mm]emberlist", "/ring": '"shards"'},
    *("ruler", "scheduler", "indexgateway"),
)
MIMIR_API = _api({"/api/v1/status/buildinfo": "Mimir"}, "ruler", "query-scheduler", "store-gateway")
TEMPO_API = _api({"/status/version": "(?i)tempo, version"}, "metrics-generator")
