"""Encodes and decodes the replies of list operations one row at a time."""

import io
import types
import typing
from collections.abc import Mapping
from functools import cache, partial
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from swimnomad.base.incremental import Incremental
from swimnomad.live.rpc.failures import RpcFailed
from swimnomad.live.rpc.limits import REPLY_BYTES_MAX
from swimnomad.live.runtime.timeslices import SMALL_INPUT_BYTES, offload, run_sliced
from swimnomad.nomad.api.fields import ApiRecord, Codec, codec_of, first_field, shown_type
from swimnomad.nomad.api.operations import Answered, Operation
from swimnomad.nomad.state.work import Deduplicator
from swimnomad.protocol.wire.dialect import pack
from swimnomad.protocol.wire.go_dialect import Record, pack_list_head, pack_map_head
from swimnomad.protocol.wire.long_lists import extract_lists_untrusted

_FEW_ROWS: Final = 8
"""Maximum number of rows encoded in one step with the other fields, such as job versions."""


class _Rows(NamedTuple):
    """The field of a reply that holds its records: a list, or a map by ID."""

    attribute: str
    key: str
    codec: Codec[Any]
    is_map: bool


@cache
def _rows_of(reply_type: Any) -> _Rows | None:  # noqa: ANN401  # any type of a reply
    if not (isinstance(reply_type, type) and issubclass(reply_type, Answered)):
        return None
    attribute = first_field(reply_type)[0]
    hint = typing.get_type_hints(reply_type)[attribute]
    if isinstance(hint, types.UnionType):
        hint = typing.get_args(hint)[0]
    is_map = typing.get_origin(hint) is Mapping
    if not is_map and typing.get_origin(hint) is not tuple:
        return None
    row_type = typing.get_args(hint)[1 if is_map else 0]
    if not (isinstance(row_type, type) and issubclass(row_type, ApiRecord)):
        return None
    shown = shown_type(reply_type)
    key = shown.__struct_encode_fields__[shown.__struct_fields__.index(attribute)]
    return _Rows(attribute, key, codec_of(row_type), is_map)


async def encode_rpc_reply(operation: Operation, reply: Any) -> bytes:  # noqa: ANN401
    """Return the same bytes as `operation.reply.encode`, without blocking the event loop.

    Raises:
        RpcFailed: The reply exceeds `REPLY_BYTES_MAX`.
    """
    rows = _rows_of(operation.reply_type)
    if rows is None or len(getattr(reply, rows.attribute) or ()) <= _FEW_ROWS:
        return await offload(partial(operation.reply.encode, reply), reply)
    return await run_sliced(_encode_rows(operation, rows, reply))


def _encode_rows(operation: Operation, rows: _Rows, reply: Answered) -> Incremental[bytes]:
    codec, records = operation.reply, getattr(reply, rows.attribute)
    assert isinstance(codec, Record)
    before, after = codec.encode_around(replace(reply, **{rows.attribute: None}), rows.key)
    encode = rows.codec.encode
    if rows.is_map:
        head = pack_map_head(len(records))
        parts = (pack(key) + encode(record) for key, record in records.items())
    else:
        head = pack_list_head(len(records))
        parts = (encode(record) for record in records)
    body = io.BytesIO()  # Unlike a join or a bytearray, this needs no final copy.
    body.write(before + head)
    for part in parts:
        body.write(part)
        if body.tell() + len(after) > REPLY_BYTES_MAX:
            raise RpcFailed(
                f"the reply to {operation.name} exceeds the RPC limit of {REPLY_BYTES_MAX >> 20}"
                " MiB; send the request to the leader's HTTP API, or to any server's with ?stale"
            )
        yield
    body.write(after)
    return body.getvalue()


async def decode_rpc_reply_untrusted(operation: Operation, body: bytes) -> Any:  # noqa: ANN401
    """Decode a reply without blocking the event loop.

    Raises:
        MalformedMessage: The bytes are not a reply to this operation.
    """
    rows, found = _rows_of(operation.reply_type), None
    if rows is not None and not rows.is_map and len(body) > SMALL_INPUT_BYTES:
        decode, share = rows.codec.decode_untrusted, Deduplicator().share
        work = extract_lists_untrusted(body, {(rows.key,): lambda row: share(decode(row))})
        body, lists = await run_sliced(work)
        found = lists.get((rows.key,))
    reply = await offload(partial(operation.reply.decode_untrusted, body), body)
    return replace(reply, **{rows.attribute: found}) if rows and found else reply
