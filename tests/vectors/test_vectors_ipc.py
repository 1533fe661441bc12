"""Serf's agent RPC, as recorded between the real CLI and agent."""

from typing import Any

import pytest

from swimnomad.live.ipc import codec
from swimnomad.live.ipc.gathering import MemberBatch
from swimnomad.live.ipc.records import (
    coordinate_record,
    keys_record,
    member_event_record,
    members_record,
    query_record,
    reply_record,
    user_event_record,
)
from swimnomad.nomad.api.fields import codec_of
from swimnomad.protocol.serf.coordinates import Coordinate
from swimnomad.protocol.serf.events import (
    KeysFinished,
    Member,
    MemberEvent,
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MemberUpdated,
    QueryReceived,
    Status,
    UserEventReceived,
)
from swimnomad.protocol.wire.objects import ObjectSplitter
from tests.vectors.vector_files import Decoded, load, wire_bytes

CLIENTS = [one for one in load("serf-ipc") if one["direction"] == "client to agent"]
AGENTS = [one for one in load("serf-ipc") if one["direction"] == "agent to client"]
MEMBER_EVENTS: dict[str, type[MemberEvent]] = {
    "member-join": MemberJoined,
    "member-leave": MemberLeft,
    "member-failed": MemberFailed,
    "member-update": MemberUpdated,
    "member-reap": MemberReaped,
}


def plain(value: Any) -> Any:  # any JSON value
    """Convert a decoded value, restoring its byte strings."""
    if isinstance(value, dict):
        if set(value) == {"hex"}:
            return bytes.fromhex(value["hex"])
        return {key: plain(one) for key, one in value.items()}
    return [plain(one) for one in value] if isinstance(value, list) else value


def as_bytes(value: object) -> bytes | None:
    """Return a payload as bytes, whether it was recorded as bytes or text."""
    return value.encode() if isinstance(value, str) else value  # type: ignore[return-value]


def as_tuple(value: list[str] | None) -> tuple[str, ...] | None:
    return None if value is None else tuple(value)


def request(command: str, body: Decoded) -> object:
    """Convert a request body, leaving missing fields empty."""
    get = body.get
    match command:
        case "handshake":
            return codec.Handshake(body["Version"])
        case "auth":
            return codec.Auth(body["AuthKey"])
        case "event":
            payload = as_bytes(get("Payload"))
            return codec.SendEvent(body["Name"], payload, bool(get("Coalesce")))
        case "force-leave":
            return codec.IpcForceLeave(body["Node"], body["Prune"])
        case "join":
            return codec.IpcJoin(as_tuple(body["Existing"]), body["Replay"])
        case "members-filtered":
            return codec.IpcMemberFilter(body["Tags"] or {}, body["Status"], body["Name"])
        case "tags":
            return codec.ChangeTags(body["Tags"], as_tuple(body["DeleteTags"]))
        case "stream":
            return codec.IpcStream(body["Type"])
        case "monitor":
            return codec.Monitor(body["LogLevel"])
        case "stop":
            return codec.Stop(body["Stop"])
        case "query":
            return codec.IpcQuery(
                as_tuple(body["FilterNodes"]),
                body["FilterTags"] or {},
                body["RequestAck"],
                body["RelayFactor"],
                body["Timeout"],
                body["Name"],
                body["Payload"],
            )
        case "respond":
            return codec.Respond(body["ID"], body["Payload"])
        case "get-coordinate":
            return codec.WhichNode(body["Node"])
        case _:
            return codec.IpcKey(body["Key"])


@pytest.mark.parametrize("vector", CLIENTS, ids=lambda vector: vector["exchange"])
def test_recorded_requests_are_decoded(vector: Decoded) -> None:
    objects = ObjectSplitter().receive(wire_bytes(vector))
    header = codec.IpcHeader()
    for exchange in vector["decoded"]:
        header = codec.read_header_untrusted(objects.pop(0), header)
        wanted = exchange["header"]
        assert header == codec.IpcHeader(wanted["Command"], wanted["Seq"])
        kind = codec.BODIES.get(header.command)
        if kind is None:
            assert "body" not in exchange
            continue
        body = codec_of(kind).decode_untrusted(objects.pop(0))
        assert body == request(header.command, plain(exchange["body"]))
    assert not objects


@pytest.mark.parametrize("vector", AGENTS, ids=lambda vector: vector["exchange"])
def test_responses_encode_as_recorded(vector: Decoded) -> None:
    written = b"".join(
        codec.answer(one["header"]["Seq"], one["header"]["Error"], plain(one.get("body")))
        for one in vector["decoded"]
    )
    assert written == wire_bytes(vector)


def member(record: Decoded) -> Member:
    versions = (
        f"{kind}{bound}" for kind in ("Protocol", "Delegate") for bound in ("Min", "Max", "Cur")
    )
    return Member(
        name=record["Name"],
        ip=record["Addr"],
        port=record["Port"],
        tags=record["Tags"],
        status=Status[record["Status"].upper()],
        versions=bytes(record[key] for key in versions),
    )


def ours(command: str, body: Decoded) -> object:
    """Return our agent's equivalent record, or None if `records` has no such type."""
    match body:
        case {"Event": "user"}:
            event = UserEventReceived(
                body["LTime"], body["Name"], body["Payload"] or b"", body["Coalesce"]
            )
            return user_event_record(event)
        case {"Event": "query"}:
            query = QueryReceived(body["LTime"], 7, body["Name"], body["Payload"] or b"", 1.0)
            return query_record(query, body["ID"])
        case {"Event": word, "Members": members}:
            batch = MemberBatch(MEMBER_EVENTS[word], tuple(map(member, members)))
            return member_event_record(batch)
        case {"Members": members}:
            return members_record(map(member, members))
        case {"Coord": place, "Ok": True}:
            values = (place["Error"], place["Adjustment"], place["Height"])
            return coordinate_record(Coordinate(tuple(place["Vec"]), *values))
        case {"From": node, "Payload": payload, "Type": kind}:
            return reply_record(kind, node, payload)
        case {"NumErr": failures, "NumNodes": nodes, "NumResp": responses}:
            outcome = KeysFinished(
                1,
                nodes=nodes,
                responses=responses,
                failures=failures,
                messages=body["Messages"],
                keys=body["Keys"] or {},
            )
            return keys_record(outcome, is_list=command == "list-keys")
        case _:
            return None


def test_records_match_upstream() -> None:
    compared = 0
    for vector in AGENTS:
        for exchange in vector["decoded"]:
            body = plain(exchange.get("body") or {})
            found = ours(exchange["answers"], body)
            if found is not None:
                compared += 1
                assert codec.pack(found) == codec.pack(body)
    assert compared > 80
