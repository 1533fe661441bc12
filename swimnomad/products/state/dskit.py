"""The state of a dskit instance: its `/memberlist` page and the status pages of its rings.

The format was checked on dskit itself. The paths are from the HTTP API references of Loki, Mimir
and Tempo. Each component serves only some of the rings. The configuration page may hold secrets, so
only the replication settings and the join list are kept.
"""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

import msgspec
import yaml
from msgspec.structs import replace

from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX, compose_all, is_empty
from swimnomad.errors import ConfigError
from swimnomad.products.state.api import Reply, Requests, StateApi
from swimnomad.products.state.views import (
    INGESTER_RINGS,
    LIVE_STORE_RING,
    Member,
    NodeView,
    Partition,
    RingEntry,
)

_MEMBERLIST = "/memberlist"
_NO_MEMBERLIST = b"This instance doesn't use memberlist"
"""The page of a component that has no ring in memberlist. Its status is 200."""
_STORED_RINGS = tuple(
    f"{_MEMBERLIST}?viewKey={key}&format=json" for key in ("collectors/ring", "ring")
)
"""The ingesters' ring as it is stored, under each of its default keys."""
_READY = "/ready"
_READINESS: dict[int, bool] = {HTTPStatus.OK: True, HTTPStatus.SERVICE_UNAVAILABLE: False}
_PASSED_CHECKS = b"after being ready"
"""Part of an ingester's 503 for 15 s after it is first asked, however long it has been running."""
_SECTIONS = ("ingester", "ingest_storage", "memberlist")
"""The top-level sections of a configuration that are parsed. All of it would take a second."""
_SIMULATED_SECTIONS = (*_SECTIONS, "ingester_client", "live_store", "limits", "limits_config")
_RING_SETTINGS = ("ingester.lifecycler.ring", "ingester.ring")
"""Where Loki and Tempo, and where Mimir, configure the ingesters' ring."""
_LEAVING = 1
_ACTIVE_PARTITION = 2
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
    zone: str = ""
    read_only: bool = False


class _Ring(msgspec.Struct):
    shards: list[_Shard] | None
    now: str = ""


class _Instance(msgspec.Struct):
    state: int = 0


class _StoredRing(msgspec.Struct):
    ingesters: dict[str, _Instance]


class _Partition(msgspec.Struct):
    id: int
    state: int
    owner_ids: list[str] | None = None


class _PartitionRing(msgspec.Struct):
    partitions: list[_Partition] | None


class _Pages(NamedTuple):
    """The paths that differ between the products."""

    rings: Sequence[str]
    partitions: str
    configuration: str


async def _read_node(pages: _Pages, requests: Requests) -> NodeView:
    view = await _read_members(requests)
    view = await _with_rings(requests, view, pages.rings)
    view = await _with_partitions(requests, view, pages.partitions)
    view = await _with_configuration(requests, view, pages.configuration)
    if reply := await requests.get_reply(_READY):
        is_ready = _PASSED_CHECKS in reply.body or _READINESS.get(reply.status)
        view = replace(view, is_ready=is_ready)
    return view


async def _read_members(requests: Requests) -> NodeView:
    if (reply := await requests.get_reply(_MEMBERLIST)) is None:
        return NodeView()
    if reply.status == HTTPStatus.OK and reply.body.startswith(_NO_MEMBERLIST):
        return NodeView(uses_gossip=False)
    page = requests.decode(_MEMBERLIST, reply, _Memberlist)
    return NodeView(members=tuple(map(_member, page.sorted_members)) if page else None)


async def _with_partitions(requests: Requests, view: NodeView, path: str) -> NodeView:
    """Add the partition ring, which only an installation with Kafka serves."""
    reply = await requests.get_reply(path)
    if reply is None or reply.status == HTTPStatus.NOT_FOUND:
        return view
    if (ring := requests.decode(path, reply, _PartitionRing)) is None:
        return view
    partitions = tuple(
        Partition(entry.id, entry.state == _ACTIVE_PARTITION, tuple(entry.owner_ids or ()))
        for entry in ring.partitions or ()
    )
    return replace(view, partitions=partitions)


async def _with_rings(requests: Requests, view: NodeView, rings: Sequence[str]) -> NodeView:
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


def entries_on_page(body: bytes) -> list[RingEntry]:
    """Return the entries on the ingesters' status page, or raise `msgspec.DecodeError`."""
    ring = msgspec.json.decode(body, type=_Ring)
    return [_entry(INGESTER_RINGS[0], ring, shard) for shard in ring.shards or ()]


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
        ring=path,
        id=shard.id,
        address=shard.address,
        is_unhealthy=is_unhealthy,
        age=age,
        zone=shard.zone,
        state=shard.state.upper(),
        is_read_only=shard.read_only,
    )


async def _leaving_ids(requests: Requests) -> set[str]:
    """Return the instances that were shut down cleanly, which a status page shows as unhealthy."""
    for path in _STORED_RINGS:
        if stored := await requests.get(path, _StoredRing, is_optional=True):
            return {name for name, entry in stored.ingesters.items() if entry.state == _LEAVING}
    return set()


async def _with_configuration(requests: Requests, view: NodeView, path: str) -> NodeView:
    """Add the replication settings and the join list. No gap may quote the page."""
    if (reply := await requests.get_reply(path)) is None:
        return view
    is_denied = reply.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
    if is_denied or reply.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        requests.note_gap(path, f"status {reply.status}", is_denied=is_denied)
        return view
    if not (sections := _sections(reply, _SECTIONS)):
        return replace(view, replication_factor=0)
    try:
        (root,) = compose_all(sections, path)
    except ConfigError, ValueError:
        requests.note_gap(path, "unexpected reply: not YAML")
        return view
    # Some versions print the list as one string with commas.
    seeds = ",".join(_values_at(root, "memberlist.join_members")).split(",")
    join = tuple(filter(None, map(str.strip, seeds)))
    zones = _ring_setting(root, "zone_awareness_enabled")
    return replace(
        view,
        join=join,
        replication_factor=_replication_factor(root),
        is_zone_aware="true" in zones if zones else None,
    )


def _sections(reply: Reply | None, names: Sequence[str]) -> str:
    """Return some top-level sections of a configuration page."""
    if reply is None or reply.status != HTTPStatus.OK:
        return ""
    text = reply.body[:TEXT_BYTES_MAX].decode(errors="replace") + "\n"
    return "".join(re.findall(rf"(?m)^(?:{'|'.join(names)}):.*\n(?:(?: .*)?\n)*", text))


async def _read_configuration(path: str, requests: Requests) -> str:
    return _sections(await requests.get_reply(path), _SIMULATED_SECTIONS)


def _ring_setting(root: yaml.Node, key: str) -> list[str]:
    return [value for block in _RING_SETTINGS for value in _values_at(root, f"{block}.{key}")]


def _replication_factor(root: yaml.Node) -> int | None:
    """Return the number of ingesters to which a write goes, or None if it goes to none."""
    if _values_at(root, "ingest_storage.enabled") == ["true"]:  # Mimir then writes to Kafka.
        return None
    values = _ring_setting(root, "replication_factor")
    return next((int(value) for value in values if re.fullmatch(r"[1-9][0-9]{0,3}", value)), None)


def _values_at(node: yaml.Node, path: str) -> list[str]:
    """Return the scalar, or the list of scalars, at a dotted path. It is empty if there is none."""
    for key in path.split("."):
        pairs = node.value if isinstance(node, yaml.MappingNode) else ()
        if not (children := [child for name, child in pairs if name.value == key]):
            return []
        node = children[0]
    items = node.value if isinstance(node, yaml.SequenceNode) else [node]
    return [
        item.value for item in items if isinstance(item, yaml.ScalarNode) and not is_empty(item)
    ]


def _api(
    fingerprints: Mapping[str, str],
    *own_rings: str,
    partitions: str = "/partition-ring",
    configuration: str = "/config",
) -> StateApi:
    rings = (*INGESTER_RINGS, "/distributor/ring", "/compactor/ring", *own_rings)
    paths = (_MEMBERLIST, *_STORED_RINGS, *rings, partitions, configuration, _READY)
    return StateApi(
        fingerprints=fingerprints,
        paths=dict.fromkeys(paths, ""),
        read_node=partial(_read_node, _Pages(rings, partitions, configuration)),
        read_configuration=partial(_read_configuration, configuration),
        port_at=("server.http_listen_port", "-server.http-listen-port"),
    )


LOKI_API = _api(
    {_MEMBERLIST: "SortedMembers|[Mm]emberlist", "/ring": '"shards"'},
    *("/ruler/ring", "/scheduler/ring", "/indexgateway/ring", "/pattern/ring"),
)
MIMIR_API = _api(
    {"/api/v1/status/buildinfo": "Mimir"},
    *("/ruler/ring", "/query-scheduler/ring", "/store-gateway/ring"),
    partitions="/ingester/partition-ring",
)
TEMPO_API = _api(
    {"/status/version": "(?i)tempo, version"},
    *("/metrics-generator/ring", LIVE_STORE_RING, "/backend-worker/ring"),
    configuration="/status/config",
)
