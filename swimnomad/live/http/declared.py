"""Converts HTTP calls to RPC requests and replies to responses, which covers most endpoints.

An operation that declares a path is served from that declaration. `{name}` in the path fills its
first field. Other fields come from the JSON body of a PUT or POST, or otherwise from the query: all
booleans, plus the fields listed after `?` in the path. For a read, the reply's first field becomes
the body and the rest become headers, unless the operation sets `is_whole`. If that field is None,
the response is a 404 with the operation's `missing` text.
"""

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any, get_args, get_origin

import msgspec

from swimnomad.base.durations import parse_duration
from swimnomad.base.incremental import Incremental
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.live.http.calls import JSON, TEXT, Call, HttpAnswer, parse_bool, read_index
from swimnomad.live.http.dialect import encode_json, encode_json_list
from swimnomad.live.http.endpoint import WRITE
from swimnomad.live.http.paging import select_page
from swimnomad.live.http.sending import CHUNK_BYTES, next_chunk
from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.api.acl import ListedToken
from swimnomad.nomad.api.fields import (
    NANOSECONDS,
    ApiRecord,
    Json,
    fields_of_json,
    first_field,
    to_json,
)
from swimnomad.nomad.api.job_records import AllocStub, Deployment, Evaluation, JobStub
from swimnomad.nomad.api.operations import Answered, Done, Operation, Read, Request, Write
from swimnomad.nomad.interfaces.failures import RequestFailed
lazy from swimnomad.nomad.agent import Agent

LAST_CONTACT_MS_MAX = 9_223_372_036_854
"""Go's longest duration in milliseconds, reported when there has been no leader contact."""
_OMITTED_IF_NULL: Mapping[type, str] = {JobStub: "Meta", ListedToken: "ExpirationTime"}
"""Fields that may be omitted from a row but can still be used in a filter."""


def make_request[Asked: Request[Any]](
    kind: type[Asked],
    agent: Agent,
    call: Call,
    /,
    **fields: Any,  # noqa: ANN401
) -> Asked:
    """Build an RPC request from a call; a malformed `index` or `wait` is treated as 0."""
    query = call.query
    given: dict[str, Any] = {
        "region": query.first("region") or agent.config.region,
        "namespace": query.first("namespace") or "default",
        "token": call.token,
    }
    if issubclass(kind, Read):
        given |= {
            "stale": query.stale,
            "prefix": query.first("prefix"),
            "min_index": read_index(query.first("index")) or 0,
            "wait": _seconds(query.first("wait")),
        }
    return kind(**given | fields)


def _seconds(wait: str) -> float:
    try:
        return parse_duration(wait) if wait else 0.0
    except UsageError:
        return 0.0


def meta_headers(found: Answered) -> dict[str, str]:
    """Return the `X-Nomad-*` headers that describe how fresh a read is."""
    contact_ms = min(int(found.last_contact * 1000), LAST_CONTACT_MS_MAX)
    return {
        "x-nomad-index": str(found.index),
        "x-nomad-knownleader": "true" if found.known_leader else "false",
        "x-nomad-lastcontact": str(contact_ms),
    }


def found_answer(call: Call, value: object, found: Answered) -> HttpAnswer:
    """Return the response for a successful read."""
    return HttpAnswer(200, encode_json(value, pretty=call.query.pretty), JSON, meta_headers(found))


def missing_answer(text: str, found: Answered) -> HttpAnswer:
    """Return the 404 response for a read that found nothing."""
    return HttpAnswer(404, text.encode(), TEXT, meta_headers(found))


def written_answer(index: int, call: Call, value: object = None) -> HttpAnswer:
    """Return the response for a successful write."""
    headers = {"x-nomad-index": str(index)}
    if value is None:
        return HttpAnswer(200, headers=headers)
    return HttpAnswer(200, encode_json(value, pretty=call.query.pretty), JSON, headers)


def _parameter(call: Call, name: str, default: object) -> object:
    """Return a query parameter, converted to the type of its default."""
    if isinstance(default, bool):
        return _boolean(call, name)
    text = call.query.first(name)
    if not isinstance(default, int):
        return text
    if (number := read_index(text or "0")) is None or number >= 2**63:
        raise RequestFailed(f'"{name}" must be a non-negative integer, got "{text}"', status=400)
    return number


def _boolean(call: Call, name: str, *, default: bool = False) -> bool:
    text = call.query.first(name)
    if (value := parse_bool(text) if text else default) is None:
        raise RequestFailed(
            f'Failed to parse value of "{name}" ({text}) as a bool: '
            f'strconv.ParseBool: parsing "{text}": invalid syntax'
        )
    return value


def json_object(body: bytes) -> Json:
    """Parse a request body as a JSON object and lower-case its keys.

    Raises:
        RequestFailed: With status 400, if the body is not a JSON object.
    """
    if not body:
        raise RequestFailed("Request body is empty", status=400)
    try:
        found = msgspec.json.decode(body, type=Json | None)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise RequestFailed(str(error), status=400) from None
    return {key.lower(): value for key, value in (found or {}).items()}


def fields_in(kind: type[ApiRecord], given: Json) -> Json:
    """Extract a record's fields from the result of `json_object`.

    Raises:
        RequestFailed: With status 400, if a value has the wrong type.
    """
    try:
        return fields_of_json(kind, given)
    except MalformedMessage as error:
        raise RequestFailed(str(error), status=400) from None


def whole_answer(call: Call, reply: ApiRecord, *, is_read: bool = False) -> HttpAnswer:
    """Return a response with all fields of a reply, with durations in nanoseconds as in Go."""
    shown = to_json(reply)
    for key, name in (("LastContact", "last_contact"), ("HeartbeatTTL", "heartbeat_ttl")):
        if key in shown:
            shown[key] = min(round(getattr(reply, name) * NANOSECONDS), 2**63 - 1)
    if is_read and isinstance(reply, Answered):
        return found_answer(call, shown, reply)
    return written_answer(shown.get("Index", 0), call, shown)


def given_fields(operation: Operation) -> list[str]:
    """Return the request fields that can be set through the body or the query."""
    own = list(inspect.get_annotations(operation.request))
    if "PUT" not in operation.http:
        texts = operation.http.partition("?")[2].split("&")
        return [one for one in own if one in texts or getattr(operation.request(), one) is False]
    return own[1:] if "{name}" in operation.http else own


async def answer_declared(operation: Operation, agent: Agent, call: Call) -> object:
    """Serve an operation according to its declaration."""
    kind, names = operation.request, given_fields(operation)
    if names and call.method in WRITE:
        fields = await current_loop().offload(
            lambda: fields_in(kind, json_object(call.body)), call.body
        )
    else:
        fields = {name: _parameter(call, name, getattr(kind(), name)) for name in names}
    if "meta" in fields and "Meta" in call.query.first("filter"):
        fields["meta"] = True  # The filter runs here, so the server must send what it selects.
    if call.name:
        fields[first_field(kind)[0]] = call.name
    reply: Any = await agent.ask(make_request(kind, agent, call, **fields))
    if isinstance(reply, Done):
        return HttpAnswer()
    if issubclass(kind, Write):
        return whole_answer(call, reply)
    if isinstance(reply, Answered):
        return await _read_answer(operation, call, reply)
    return to_json(reply) if isinstance(reply, ApiRecord) else reply


async def _read_answer(operation: Operation, call: Call, reply: Answered) -> HttpAnswer:
    name, shown, show = first_field(type(reply))
    value = getattr(reply, name)
    if value is None and operation.missing:
        return missing_answer(operation.missing, reply)
    if operation.is_whole:
        return await current_loop().offload(lambda: whole_answer(call, reply, is_read=True), reply)
    if not _is_list(shown):
        return found_answer(call, show(value), reply)
    return await current_loop().run_sliced(_list_answer(call, value or (), show, reply))


def _list_answer(
    call: Call, rows: Sequence[object], show_list: Callable[[Any], Any], reply: Answered
) -> Incremental[HttpAnswer]:
    """Select a page and encode its first chunk. The rest is encoded while it is sent."""
    has_task_states = _boolean(call, "task_states", default=True)

    def show(row: object) -> Json:
        shown: Json = show_list((row,))[0]
        if not has_task_states and "TaskStates" in shown:
            shown["TaskStates"] = None
        return shown

    def show_to_filter(row: object) -> Json:
        omitted = _OMITTED_IF_NULL.get(type(row))
        return {omitted: None} | show(row) if omitted else show(row)

    key = _creation_key if call.query.reverse else _row_key
    # The filter runs first, because an error cannot be reported once the status is sent.
    page, headers = yield from select_page(rows, call.query, key, show_to_filter)
    parts = encode_json_list(map(show, page), pretty=call.query.pretty)
    body = yield from next_chunk(parts)
    rest = parts if len(body) >= CHUNK_BYTES else None
    return HttpAnswer(200, body, JSON, meta_headers(reply) | headers, rest)


def _is_list(shown: object) -> bool:
    return any(get_origin(one) is list for one in (shown, *get_args(shown)))


def _creation_key(row: object) -> str:
    """Order rows with random IDs by age, so that a reversed list starts with the newest."""
    if isinstance(row, Evaluation | AllocStub | Deployment | ListedToken):
        return f"{row.create_index:020d}.{_row_key(row)}"
    return _row_key(row)


def _row_key(row: object) -> str:
    if isinstance(row, ApiRecord):
        return getattr(row, "id", "") or getattr(row, "accessor_id", "") or getattr(row, "name", "")
    return str(row.get("ID") if isinstance(row, Mapping) else row)
