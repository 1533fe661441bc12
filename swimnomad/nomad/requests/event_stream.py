"""Nomad's event stream: changes to the replicated state, as one JSON object per log entry.

Source: nomad v1.0.4, nomad/stream/subscription.go, filter; event_broker.go, aclAllowsSubscription;
nomad/state/events.go, eventFromChange.
"""

from collections.abc import AsyncGenerator, Iterator, Mapping
from functools import partial
from typing import Any, Final

import msgspec

from swimnomad.base.incremental import Incremental, collect
from swimnomad.errors import OperationError
from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.api.events import EventStream
from swimnomad.nomad.api.fields import ApiRecord, to_json
from swimnomad.nomad.api.job_records import Allocation, Deployment, Evaluation, NomadJob
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operations import Right, namespace_of
from swimnomad.nomad.interfaces.failures import ACL_REFUSALS
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.access import Access
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.changes import StateChange
from swimnomad.nomad.state.tables import Table

HEARTBEAT_INTERVAL: Final = 30.0
ANY: Final = "*"
_TOPICS: Final[Mapping[type[ApiRecord], tuple[str, str, Right]]] = {
    Node: ("Node", "id", Right.NODE_READ),
    NomadJob: ("Job", "id", Right.READ_JOB),
    Evaluation: ("Evaluation", "id", Right.READ_JOB),
    Allocation: ("Allocation", "id", Right.READ_JOB),
    Deployment: ("Deployment", "id", Right.READ_JOB),
    Token: ("ACLToken", "accessor_id", Right.MANAGEMENT),
    Policy: ("ACLPolicy", "name", Right.MANAGEMENT),
}
"""For each record type: its topic, its key attribute, and the permission needed to read it."""
_RIGHTS: Final = {topic: right for topic, _, right in _TOPICS.values()}


async def state_events(
    request: EventStream, replicated: Replicated, access: Access, services: Services
) -> AsyncGenerator[bytes]:
    """Yield the requested events as JSON, with `{}` at the start and as a heartbeat.

    Raises:
        RemoteStreamFailed: The token lacks or has lost permission, or the reader fell behind.
    """
    state, tables, now = replicated.state, tuple(Table), services.now
    sent, heartbeat_at = max(request.index - 1, state.changes.dropped_until), now()
    while True:
        written = state.index_of(*tables)
        if sent < state.changes.dropped_until:
            raise RemoteStreamFailed("event dropped from buffer", code=500)
        changes = state.changes.after(sent)
        await _check_rights(request, access)
        if now() >= heartbeat_at:
            heartbeat_at = now() + HEARTBEAT_INTERVAL
            yield b"{}"
        pending = iter(changes)
        while message := await services.run_sliced(_next_message(pending, request, replicated)):
            yield message
        sent = changes[-1].at if changes else sent
        await replicated.watch.changed(tables, written, heartbeat_at - now())


async def _check_rights(request: EventStream, access: Access) -> None:
    needed = {_RIGHTS.get(topic, Right.MANAGEMENT) for topic in request.topics or (ANY,)}
    try:
        for right in needed:
            await access.require(request.token, right, namespace_of(request))
    except OperationError as error:
        code = 403 if str(error) in ACL_REFUSALS else 500
        raise RemoteStreamFailed(str(error), code=code) from None


def _next_message(
    changes: Iterator[StateChange], request: EventStream, replicated: Replicated
) -> Incremental[bytes]:
    """Return the JSON for the next change with matching events; empty if none remain."""
    for change in changes:
        records = (
            replicated.complete_node(record) if isinstance(record, Node) else record
            for record in change.records
        )
        if events := (yield from collect(records, partial(_event, change, request))):
            return b'{"Events":[%b],"Index":%d}' % (b",".join(events), change.at)
    return b""


def _event(change: StateChange, request: EventStream, record: Any) -> bytes | None:  # noqa: ANN401
    """Return the JSON event for a record, or None if the subscription excludes it."""
    topic, key_name, _ = _TOPICS[type(record)]
    key, namespace = getattr(record, key_name), getattr(record, "namespace", "")
    related = [name for name in ("job_id", "deployment_id") if name in record.__struct_fields__]
    filter_keys = [getattr(record, name) for name in related]
    topics = request.topics or {}
    wanted = {*topics.get(ANY, ()), *topics.get(topic, ())}
    if namespace not in ("", namespace_of(request)) or wanted.isdisjoint((ANY, key, *filter_keys)):
        return None
    if isinstance(record, Node | Token):
        record = msgspec.structs.replace(record, secret_id="")
    event = {
        "Topic": topic,
        "Type": change.type,
        "Key": key,
        "Namespace": namespace,
        "FilterKeys": filter_keys or None,
        "Index": change.at,
        "Payload": {topic: to_json(record)},
    }
    return msgspec.json.encode(event, order="sorted")
