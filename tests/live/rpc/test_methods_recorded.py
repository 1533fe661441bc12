"""Replays recorded calls of real agents and tools against our RPC methods.

Replies must have the same fields and values, except for names, addresses and
implementation details. A leader is set up wherever the recorded reply requires one.
"""

import json
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.live.rpc.failures import RpcFailed
from swimnomad.live.rpc.methods import METHODS, AgentMethods
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ServerConfig
from swimnomad.nomad.interfaces.raft_api import RaftPeer, RaftStatus
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.commands import RegisterNode, SetAutopilot, SetNodeStatus
from swimnomad.nomad.state.records import computed_class
from swimnomad.nomad.state.store import StateStore
from tests.agent_world import PEER, AgentWorld, FakeRaft
from tests.live.http.http_support import QUICK
from tests.nomad.consensus_fakes import LoneRaft, WatchedState, apply, replicated
from tests.vectors.recorded_tokens import hand_out_tokens
from tests.vectors.rpc_vectors import bare, is_from_client, plain, take, take_all

VECTORS: list[dict[str, Any]] = json.loads(
    (Path(__file__).parents[2] / "vectors" / "nomad-rpc.json").read_text()
)
S2 = Address("127.0.61.2", 4647)
SERVERS = ("s1", "s2", "s3", "s-leader", "s-follower", "g1", "e1", "a1", "d1", "nl1")
"""Recorded servers that are replayed; the others need TLS, Raft or a client node."""

PLAYED_AT = {"agents/Status.Peers": "nl1"}
"""The leaderless server to use for each call recorded before the first election."""

NOT_RECORDED = {
    "ACL.DeletePolicies",
    "ACL.DeleteTokens",
    "ACL.GetPolicy",
    "ACL.GetToken",
    "ACL.GetTokens",
    "ACL.ListPolicies",
    "ACL.ListTokens",
    "ACL.UpsertPolicies",
    *("NodePool.GetNodePool", "NodePool.List", "NodePool.ListJobs", "NodePool.ListNodes"),
    "ACL.UpsertTokens",
    *(
        name
        for name in METHODS
        if name.startswith(("Alloc.", "Deployment.", "Eval.", "Job."))
        and not name.endswith(".List")
    ),
    "Namespace.GetNamespace",
    "Namespace.ListNamespaces",
    "Node.Deregister",
    "Node.Evaluate",
    "Node.UpdateDrain",
    "Node.UpdateEligibility",
    "Operator.SchedulerSetConfiguration",
    "Periodic.Force",
    "Scaling.GetPolicy",
    "Scaling.ListPolicies",
    "System.ReconcileJobSummaries",
    "Operator.AutopilotSetConfiguration",
    "Operator.RaftRemovePeerByID",
    "Swimnomad.Identity",
    "System.GarbageCollect",
    "Operator.TransferLeadershipToPeer",
}
"""Methods with no recorded calls on these servers."""

NO_NODES = "no node registers with this version"
DIFFERENT = {
    "agents/Agent.Host error": NO_NODES,
    "agents/ClientStats.Stats": "the node has no connection here",
}
"""Recorded exchanges whose reply differs here, with the reason."""


def config_of(node: str, host: str, region: str = "global", *, debug: bool = False) -> AgentConfig:
    expect = 3 if node.startswith("s") else 1
    return AgentConfig(
        name=node,
        region=region,
        bind_addr=host,
        enable_debug=debug,
        server=ServerConfig(enabled=True, bootstrap_expect=expect, raft_protocol=2),
        gossip=QUICK,
    )


async def start_server(name: str) -> AgentMethods:
    """Start a recorded server with the rest of its gossip pool."""
    name = {"s-leader": "s2", "s-follower": "s1"}.get(name, name)
    voters = [Address(f"127.0.61.{number}", 4647) for number in (3, 2, 1)]
    peers = tuple(RaftPeer(str(address), address) for address in voters)
    status = RaftStatus(last_contact=0.010869087, last_log_index=21, last_log_term=2)
    follower = FakeRaft(leader=S2, configuration=peers, status=status)
    leading = FakeRaft(leads=True, leader=S2, configuration=peers)
    pools: list[list[tuple[AgentConfig, FakeRaft | None]]] = [
        [
            (config_of("s1", "127.0.61.1"), follower),
            (config_of("s2", "127.0.61.2"), leading),
            (config_of("s3", "127.0.61.3"), follower),
        ],
        [
            (config_of("g1", "127.0.62.1"), FakeRaft.alone(Address("127.0.62.1", 4647))),
            (config_of("e1", "127.0.62.2", "eu"), FakeRaft.alone(Address("127.0.62.2", 4647))),
        ],
        [(config_of("a1", "127.0.63.1", debug=True), FakeRaft.alone(Address("127.0.63.1", 4647)))],
        [(config_of("d1", "127.0.64.1", debug=True), FakeRaft.alone(Address("127.0.64.1", 4647)))],
        [(config_of("nl1", "127.0.68.1"), None)],
    ]
    pool = next(pool for pool in pools if any(config.name == name for config, _ in pool))
    world = AgentWorld()
    agents = {}
    for config, raft in pool:
        if raft is None:
            agents[config.name] = world.start(config)
            continue
        kept = replicated_at(config.name, raft)
        agents[config.name] = world.start(config, replicated=kept)
        assert isinstance(kept.watch, WatchedState)
        kept.watch.sleep = agents[config.name].services.sleep
    await world.join(*agents.values())
    return AgentMethods(agents[name].agent)


def arguments_of(name: str) -> bytes:
    """Return the arguments of a recorded call."""
    vector = next(vector for vector in VECTORS if vector["name"] == name)
    data = bare(vector["messages"][0])[1]
    return data[take(data)[1] :]


NODES = {"global": "agents/Node.Register", "eu": "agents/Node.Register region eu"}
"""Recorded node registrations, by region."""


def recorded_state(region: str) -> StateStore:
    """Rebuild a region's recorded state, using the recorded Raft indexes."""
    state = StateStore()
    request = METHODS["Node.Register"].arguments.decode_untrusted(arguments_of(NODES[region]))
    node = msgspec.structs.replace(request.node, computed_class=computed_class(request.node))
    apply(state, SetAutopilot(AutopilotConfig(), initial=True), 4)
    apply(state, RegisterNode(node), 7)
    apply(state, SetNodeStatus(node.id, "ready", 1_795_426_203), 8)
    registered = msgspec.structs.replace(node, status="ready", status_updated_at=1_795_426_208)
    apply(state, RegisterNode(registered), 9)
    return state


def replicated_at(name: str, raft: FakeRaft) -> Replicated:
    """The replicated state of a recorded server."""
    state = recorded_state("eu" if name == "e1" else "global")
    if name == "a1":
        hand_out_tokens(state)
    lone = LoneRaft(
        state,
        leads=raft.leads,
        leader=raft.leader,
        configuration=raft.configuration,
        status=raft.status,
    )
    services = WatchedState(state, never)
    return replicated(lone, services, acl_enabled=name == "a1")


async def never(seconds: float) -> None:
    """Return immediately instead of sleeping."""
    await trio.lowlevel.checkpoint()


class Recorded(NamedTuple):
    """One recorded call: server, method, arguments, error and reply."""

    name: str
    server: str
    method: str
    arguments: bytes
    error: str
    reply: object


def recorded_calls() -> Iterator[Recorded]:
    """Yield every recorded call to a method that we implement or that Nomad also lacks."""
    for vector in VECTORS:
        name, server = vector["name"], vector.get("server")
        messages = vector.get("messages") or []
        if server not in SERVERS or len(messages) != 2 or "frames" in messages[0]:
            continue
        if not is_from_client(messages[0]):
            continue
        kind, data = bare(messages[0])
        response: Any = plain(messages[1]["decoded"])
        if kind not in ("", "0x01") or not messages[0]["decoded"] or len(response) != 2:
            continue
        header, end = take(data)
        if not isinstance(header, dict) or b"ServiceMethod" not in header:
            continue
        method, error = header[b"ServiceMethod"].decode(), response[0][b"Error"].decode()
        if method in METHODS or "can't find" in error or "ill-formed" in error:
            server = PLAYED_AT.get(name, server)
            yield Recorded(name, server, method, data[end:], error, response[1])


CALLS = list(recorded_calls())


def test_recordings_cover_rpc_methods() -> None:
    assert len(CALLS) >= 60
    assert {call.method for call in CALLS} & set(METHODS) == set(METHODS) - NOT_RECORDED
    names = {call.name for call in CALLS} | {stream.name for stream in STREAMS}
    assert set(DIFFERENT) <= names


WRITES = {"ACL.Bootstrap", "Node.Register", "Node.UpdateStatus", "Operator.RaftRemovePeerByAddress"}
"""Methods that may change the state, so each call needs a new server."""


@pytest.mark.parametrize("name", SERVERS)
async def test_reply_matches_recording(name: str) -> None:
    shared = await start_server(name)
    for call in CALLS:
        if call.server == name:
            await check_reply(await start_server(name) if call.method in WRITES else shared, call)


async def check_reply(server: AgentMethods, call: Recorded) -> None:
    error, reply = "", None
    try:
        reply = take(await server.answer(call.method, with_node_secret(call), PEER))[0]
    except RpcFailed as failure:
        error = str(failure)
    is_same = at_any_position(error) == at_any_position(call.error)
    if call.name in DIFFERENT:
        assert not is_same, DIFFERENT[call.name]
        return
    assert is_same, f"{call.name}: expected {call.error!r}, got {error!r}"
    if not error:
        assert comparable(call.method, reply) == comparable(call.method, call.reply), call.name


def with_node_secret(call: Recorded) -> bytes:
    """Return a call's arguments. A heartbeat gets the secret that its connection would supply."""
    if call.method != "Node.UpdateStatus":
        return call.arguments
    codec = METHODS[call.method].arguments
    (node,) = recorded_state("eu" if call.server == "e1" else "global").nodes()
    request = codec.decode_untrusted(call.arguments)
    return codec.encode(msgspec.structs.replace(request, token=node.secret_id))


def at_any_position(text: str) -> str:
    return re.sub(r"\[pos \d+\]", "[pos]", text)


def comparable(method: str, body: Any) -> object:
    """Return a reply without its cluster-specific values."""
    change = _COMPARABLE.get(method)
    return change(body) if change else body


def _members(body: dict[bytes, Any]) -> object:
    members = sorted(body[b"Members"], key=lambda member: member[b"Name"])
    tags = [{**member[b"Tags"], b"id": b""} for member in members]
    shown = [{**member, b"Tags": each} for member, each in zip(members, tags, strict=True)]
    return {**body, b"Members": shown}


def _profile(body: dict[bytes, Any]) -> object:
    assert b"\0" in body[b"Payload"]
    return {**body, b"Payload": b""}


def _host(body: dict[bytes, Any]) -> object:
    data = dict(body[b"HostData"])
    interface = next(each for each in data[b"Network"] if each[b"address"] == b"127.0.0.1")
    assert set(data[b"Disk"][b"/"]) == {b"DiskMB", b"UsedMB"}
    assert data[b"Environment"][b"VAULT_TOKEN"] == b"<redacted>"
    return body[b"AgentID"], sorted(data), interface


_UTC = b"\xff\xff"


def _in_utc(time: bytes) -> bytes:
    """Strip the time zone; real servers encode the machine's local zone."""
    return time[:-2] + _UTC


def _node(body: dict[bytes, Any]) -> object:
    """Normalize a node reply: timestamps differ, and we compute the class digest differently."""
    node = body[b"Node"]
    if node is None:
        return body
    assert node[b"ComputedClass"].startswith(b"v1:")
    events = [{**event, b"Timestamp": _in_utc(event[b"Timestamp"])} for event in node[b"Events"]]
    del events[0][b"Timestamp"]  # set by an earlier registration, recorded separately
    other = {b"ComputedClass": b"", b"Events": events, b"StatusUpdatedAt": 0}
    return {**body, b"Node": {**node, **other}}


def _update(body: dict[bytes, Any]) -> object:
    """Normalize a registration or heartbeat reply: TTLs are random and log indexes differ."""
    assert 10e9 <= body[b"HeartbeatTTL"] <= 20e9
    assert body[b"Index"] == body[b"NodeModifyIndex"]
    servers = sorted(body[b"Servers"], key=lambda server: server[b"RPCAdvertiseAddr"])
    other = {b"HeartbeatTTL": 0, b"Index": 0, b"NodeModifyIndex": 0, b"Servers": servers}
    return {**body, **other}


def _without_index(body: dict[bytes, Any]) -> object:
    assert body[b"Index"] >= 1
    return {**body, b"Index": 0}


def _scheduler(body: dict[bytes, Any]) -> object:
    """Normalize log indexes, which differ."""
    config = body[b"SchedulerConfig"]
    assert config[b"CreateIndex"] == config[b"ModifyIndex"] == body[b"Index"]
    config = {**config, b"CreateIndex": 0, b"ModifyIndex": 0}
    return _without_index({**body, b"SchedulerConfig": config})


def _bootstrap(body: dict[bytes, Any]) -> object:
    (token,) = body[b"Tokens"]
    assert token[b"CreateIndex"] == token[b"ModifyIndex"] == body[b"Index"]
    assert len(token[b"AccessorID"]) == len(token[b"SecretID"]) == 36
    drawn = (b"AccessorID", b"SecretID", b"CreateIndex", b"ModifyIndex", b"CreateTime")
    return {key: value for key, value in token.items() if key not in drawn}


def _allocs(body: dict[bytes, Any]) -> object:
    # Some were recorded before there was a leader.
    return {**body, b"KnownLeader": True, b"LastContact": 0}


_COMPARABLE: dict[str, Callable[[Any], object]] = {
    "Status.Members": _members,
    "Status.Peers": sorted,
    "Status.HasNodeConn": sorted,  # compare only field names: no node is connected here
    "Agent.Profile": _profile,
    "Agent.Host": _host,
    "Node.GetNode": _node,
    "Node.Register": _update,
    "Node.UpdateStatus": _update,
    "Node.GetClientAllocs": _allocs,
    "ACL.Bootstrap": _bootstrap,
    "CSIPlugin.List": _without_index,
    "Operator.SchedulerGetConfiguration": _scheduler,
    "ACL.GetPolicies": _without_index,
    "ACL.ResolveToken": _without_index,
}


BY_AGENTS = [call for call in CALLS if call.name.startswith("agents/") and call.method in METHODS]


def test_recorded_messages_round_trip() -> None:
    assert BY_AGENTS
    for call in BY_AGENTS:
        codec = METHODS[call.method].arguments
        assert codec.encode(codec.decode_untrusted(call.arguments)) == call.arguments, call.name


class RecordedStream(NamedTuple):
    """One recorded streaming call: the bytes sent and the frames received."""

    name: str
    server: str
    sent: bytes
    wrappers: list[Any]


def recorded_streams() -> Iterator[RecordedStream]:
    """Yield every recorded streaming call that is not nested in another protocol."""
    for vector in VECTORS:
        messages = vector.get("messages") or []
        if vector.get("server") not in SERVERS or not messages or "frames" in messages[0]:
            continue
        if bare(messages[0])[0] != "0x05" or not vector["name"].startswith("client-ours/"):
            continue
        sent = b"".join(bare(each)[1] for each in messages if is_from_client(each))
        got = b"".join(bare(each)[1] for each in messages if not is_from_client(each))
        yield RecordedStream(vector["name"], vector["server"], sent, take_all(got)[1:])


STREAMS = list(recorded_streams())


@pytest.mark.parametrize("stream", STREAMS, ids=lambda stream: stream.name)
async def test_stream_matches_recording(stream: RecordedStream) -> None:
    asked, begin = take(stream.sent)
    assert isinstance(asked, dict)
    handler = (await start_server(stream.server)).streaming(asked[b"Method"].decode())
    if not stream.sent[begin:]:  # the method was refused
        assert handler is None
        return
    assert handler is not None
    writer = Recorder(len(stream.wrappers))
    with suppress(Enough):
        await handler(stream.sent[begin:], writer, PEER)
    if stream.name in DIFFERENT:
        assert writer.wrappers != stream.wrappers, DIFFERENT[stream.name]
    else:
        assert writer.wrappers == stream.wrappers


class Enough(Exception):
    """Raised once as many frames have been sent as in the recording."""


class Recorder:
    """A `StreamWriter` that records a limited number of frames."""

    def __init__(self, limit: int) -> None:
        self.wrappers: list[dict[bytes, object]] = []
        self._limit = limit

    async def send(self, payload: bytes | None) -> None:
        self.wrappers.append({b"Error": None, b"Payload": payload})
        if len(self.wrappers) == self._limit:
            raise Enough

    async def fail(self, code: int | None, message: str) -> None:
        error = {b"Code": code, b"Message": message.encode()}
        self.wrappers.append({b"Error": error, b"Payload": None})
