"""The RPC method table: accepted and rejected arguments, and codec round trips."""

from types import NoneType
from typing import Any

import msgpack  # type: ignore[import-untyped]
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base.names import Address
from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.failures import BadArguments, RpcFailed, UnknownMethod
from swimnomad.live.rpc.methods import AgentMethods
from swimnomad.live.rpc.service import RpcService
from swimnomad.nomad.api.agents import (
    AgentHost,
    AgentMonitor,
    AgentProfile,
    DiskUse,
    HostData,
    HostFound,
    Profile,
)
from swimnomad.nomad.api.fields import Codec, codec_of
from swimnomad.nomad.api.operations import OPERATIONS, Done, Request
from swimnomad.nomad.api.status import (
    MemberRecord,
    Members,
    NodeConnection,
    RaftStats,
    ServerIdentity,
    StatusHasNodeConn,
    StatusLeader,
    StatusPing,
    Version,
)
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.interfaces.identifiers import uuid_problem
from swimnomad.protocol.serf.events import Member, Status
from tests.agent_world import PEER, AgentWorld, FakeRaft
from tests.live.http.http_support import server

NOBODY = "00000000-1111-2222-3333-444444444444"


def methods_of(config: AgentConfig | None = None) -> AgentMethods:
    """Return the RPC method table of a region's leader."""
    raft = FakeRaft.alone(Address("127.0.61.1", 4647))
    return AgentMethods(AgentWorld().start(config or server(1), raft).agent)


def packed(value: object) -> bytes:
    data = msgpack.packb(value, use_bin_type=False)
    assert isinstance(data, bytes)
    return data


async def call(method: str, arguments: object, methods: AgentMethods | None = None) -> object:
    """Call a method and return the decoded reply."""
    body = await (methods or methods_of()).answer(method, packed(arguments), PEER)
    return msgpack.unpackb(body)


def test_agent_methods_implement_the_service_protocol() -> None:
    service: RpcService = methods_of()
    assert service.streaming("Agent.Monitor") is not None
    assert service.streaming("Status.Ping") is None


async def test_all_methods_return_expected_replies() -> None:
    assert await call("Status.Ping", {}) == {}
    assert await call("Status.Ping", None) == {}
    assert await call("Status.Leader", {}) == "127.0.61.1:4647"
    assert await call("Status.Peers", {"Region": "global"}) == ["127.0.61.1:4647"]
    assert await call("Region.List", {}) == ["global"]
    assert await call("Status.RaftStats", {}) == {
        "LastContact": "0",
        "LastIndex": 21,
        "LastTerm": 2,
    }
    assert await call("Status.Version", {"Region": "global"}) == {
        "Build": "1.0.4",
        "Index": 0,
        "KnownLeader": False,
        "LastContact": 0,
        "Versions": {"protocol": 1, "api.major": 1, "api.minor": 1},
    }


@pytest.mark.parametrize(
    ("method", "words"),
    [
        ("Nope.Nope", "rpc: can't find service Nope.Nope"),
        ("status.ping", "rpc: can't find service status.ping"),
        ("Status.Nope", "rpc: can't find method Status.Nope"),
        ("Agent.Monitor", "rpc: can't find method Agent.Monitor"),
        ("garbage", "rpc: service/method request ill-formed: garbage"),
        ("", "rpc: service/method request ill-formed: "),
    ],
)
async def test_unknown_method_closes_the_connection(method: str, words: str) -> None:
    """rpc-23"""
    with pytest.raises(UnknownMethod) as caught:
        await call(method, {})
    assert str(caught.value) == words


@pytest.mark.parametrize("arguments", ["global", 7, True, 1.5])
@pytest.mark.parametrize("method", ["Status.Leader", "Status.Ping"])
async def test_non_map_arguments_close_the_connection(method: str, arguments: object) -> None:
    with pytest.raises(BadArguments) as caught:
        await call(method, arguments)
    assert str(caught.value) == (
        "msgpack decode error [pos 1]: only encoded map or array can be decoded into a struct"
    )


async def test_wrong_field_type_returns_bad_arguments_error() -> None:
    with pytest.raises(BadArguments, match=r"^msgpack decode error \[pos 1\]: expected text$"):
        await call("Status.Leader", {"Region": 7})


async def test_arguments_are_decoded_leniently() -> None:
    leader = "127.0.61.1:4647"
    assert await call("Status.Leader", ["global"]) == leader
    assert await call("Status.Leader", {"Region": "global", "Nope": [1, {"a": 2}]}) == leader
    assert await call("Status.Leader", {"region": "nowhere"}) == leader
    assert await call("Status.Leader", {"AllowStale": 1, "Region": None}) == leader
    # Nested query options are ignored.
    nested = {"QueryOptions": {"Region": "global"}}
    with pytest.raises(RpcFailed, match=r"^missing region for target RPC$"):
        await call("Status.Version", nested)


async def test_rejected_call_leaves_connection_usable() -> None:
    with pytest.raises(RpcFailed) as caught:
        await call("Agent.Host", {"Region": "global"})
    assert type(caught.value) is RpcFailed
    assert not caught.value.ends_conversation
    assert str(caught.value) == "Permission denied"


async def test_server_reports_its_identity() -> None:
    methods = methods_of()
    first = await call("Swimnomad.Identity", {}, methods)
    assert isinstance(first, dict)
    assert first.pop("Instance")
    assert uuid_problem(first.pop("NodeID")) == ""
    assert first == {
        "ClusterID": "",
        "LogID": 0,
        "Name": "s1.global",
        "Program": "swimnomad",
        "RaftFormat": 1,
        "Region": "global",
        "Started": 0,
        "Voters": 1,
    }
    assert await call("Swimnomad.Identity", {}, methods) == await call(
        "Swimnomad.Identity", {}, methods
    )


async def test_zero_time_is_encoded_as_in_go() -> None:
    arguments = packed({"NodeID": NOBODY})
    body = await methods_of().answer("Status.HasNodeConn", arguments, PEER)
    assert bytes.fromhex("af01000000000000000000000000ffff") in body


MEMBER = MemberRecord.of(
    Member(
        "s1.global",
        bytes([127, 0, 0, 11]),
        4648,
        {"dc": "dc1"},
        Status.FAILED,
        bytes([1, 5, 2, 2, 5, 4]),
    )
)
HOST = HostData("Linux", ({"type": "IPv4"},), "", "", {"A": "b"}, {"/": DiskUse(400, 2)})
NAMES = tuple[str, ...]
REPLIES: list[tuple[Any, Any]] = [
    (Done, Done()),
    (str, "127.0.0.1:4647"),
    (NAMES, ()),
    (NAMES, ("eu", "global")),
    (Version, Version("1.0.4", {"protocol": 1})),
    (Members, Members("s1", "global", "dc1", (MEMBER, MEMBER))),
    (RaftStats, RaftStats("never", 1 << 63, 2)),
    (ServerIdentity, ServerIdentity("swimnomad", 1, "s1.eu", "eu", "a", "b", "c", 3, 7)),
    (NodeConnection, NodeConnection(False)),
    (NodeConnection, NodeConnection(True, 1_700_000_000.5)),
    (HostFound, HostFound("s1.global", HOST)),
    (Profile, Profile("s1.global", b"\0\xff", {"Content-Type": "text/plain"})),
    (Profile, Profile("c1", None, {})),
]


@pytest.mark.parametrize(("kind", "reply"), REPLIES)
def test_replies_round_trip(kind: Any, reply: object) -> None:
    codec = codec_of(kind)
    assert codec.decode_untrusted(codec.encode(reply)) == reply


def test_nil_decodes_as_default_in_any_field() -> None:
    assert codec_of(NAMES).decode_untrusted(b"\xc0") == ()
    assert codec_of(Members).decode_untrusted(b"\xc0") == Members("", "", "", ())
    found = codec_of(Members).decode_untrusted(packed({"Members": [None]})).members
    assert found == (MemberRecord(status=""),)
    assert codec_of(Members).encode(Members("", "", "", found)).count(b"\xa4Addr\xc0") == 1


REQUESTS: list[Request[Any]] = [
    StatusPing(),
    StatusLeader(region="eu", stale=True, wait=2.5, min_index=7),
    StatusHasNodeConn(node_id=NOBODY, secret_id="x"),
    AgentHost(server_id="leader", token="t", forwarded=True),
    AgentProfile(kind="cpu", seconds=-1, debug=2, gc=300),
    AgentMonitor(level="debug", json=True, plain=True, prefix="p"),
]


@pytest.mark.parametrize("request_", REQUESTS)
def test_requests_round_trip(request_: Request[Any]) -> None:
    codec = OPERATIONS[type(request_)].arguments
    assert codec.decode_untrusted(codec.encode(request_)) == request_


def test_every_operation_has_a_unique_method() -> None:
    assert len({operation.name for operation in OPERATIONS.values()}) == len(OPERATIONS)
    for kind, operation in OPERATIONS.items():
        assert operation.name.replace(".", "") == kind.__name__
        assert type(operation.arguments.decode_untrusted(b"\xc0")) is kind


ANYTHING = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(2**63), 2**64 - 1)
    | st.floats()
    | st.binary(max_size=40),
    lambda inner: (
        st.lists(inner, max_size=4)
        | st.dictionaries(
            st.sampled_from(
                ["Region", "AllowStale", "NodeID", "Members", "Addr", "Tags", "HostData"]
            ),
            inner,
            max_size=4,
        )
    ),
    max_leaves=20,
)
CODECS = [
    codec
    for each in OPERATIONS.values()
    for codec in (each.arguments, *(() if each.reply_type is NoneType else (each.reply,)))
]


@settings(max_examples=40)
@given(data=ANYTHING.map(packed) | st.binary(max_size=60), codec=st.sampled_from(CODECS))
def test_arbitrary_input_is_decoded_or_rejected(data: bytes, codec: Codec[Any]) -> None:
    try:
        value = codec.decode_untrusted(data)
    except MalformedMessage:
        return
    again = codec.encode(value)
    assert codec.encode(codec.decode_untrusted(again)) == again
