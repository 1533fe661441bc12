"""Timing of a client node's registration, heartbeats and polling."""

import random

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base.names import Address
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.nomad.api.nodes import (
    ClientAllocs,
    NodeGetClientAllocs,
    NodeRegister,
    NodeUpdate,
    NodeUpdateStatus,
    ServerInfo,
)
from swimnomad.nomad.client.node import (
    BEAT_RETRY_MAX,
    NO_SERVERS,
    Beaten,
    CallFailed,
    CallServers,
    ClientNode,
    Log,
    NodeCall,
    NodeChanged,
    NodeEffect,
    NodeInput,
    OtherCallSucceeded,
    Polled,
    Registered,
    Started,
    UseServers,
    addresses_of,
)
from tests.nomad.state.state_support import node, uuid

REGISTER, BEAT, POLL = NodeCall.REGISTER, NodeCall.BEAT, NodeCall.POLL
SERVERS = (ServerInfo("127.0.61.1:4647", "dc1"), ServerInfo("127.0.61.2:4647", "dc1"))
REPLY = NodeUpdate(heartbeat_ttl=15.0, index=7, servers=SERVERS)
LOST = "rpc error: failed to get conn: dial tcp"


class Client:
    """A node and its timers."""

    def __init__(self, *, dev_mode: bool = False, seed: int = 0) -> None:
        self.node = ClientNode(node(), "global", random.Random(seed), dev_mode=dev_mode)
        self.now = 1000.0
        self.timers: dict[NodeCall, float] = {}
        self.under_way: dict[NodeCall, CallServers] = {}

    def feed(self, incoming: NodeInput) -> list[NodeEffect]:
        match incoming:
            case Registered():
                self.under_way.pop(REGISTER)
            case Beaten():
                self.under_way.pop(BEAT)
            case Polled():
                self.under_way.pop(POLL)
            case CallFailed(call=call):
                self.under_way.pop(call)
            case _:
                pass
        effects = self.node.handle(incoming, self.now)
        for effect in effects:
            match effect:
                case SetTimer(call, at):
                    assert at >= self.now
                    self.timers[call] = at
                case CancelTimer(call):
                    del self.timers[call]
                case CallServers(call):
                    assert call not in self.under_way
                    self.under_way[call] = effect
                case _:
                    pass
        return effects

    def until(self, call: NodeCall) -> float:
        """Fire a call's timer and return the elapsed time."""
        at = self.timers.pop(call)
        passed, self.now = at - self.now, at
        self.feed(TimerFired(call))
        return passed

    def register(self) -> None:
        """Start and register the node, stopping before its first heartbeat."""
        self.feed(Started())
        self.feed(Registered(REPLY))

    def beat(self) -> None:
        """Register the node and answer its first heartbeat."""
        self.register()
        self.until(BEAT)
        self.feed(Beaten(REPLY))


def only[E](kind: type[E], effects: list[NodeEffect]) -> list[E]:
    return [effect for effect in effects if isinstance(effect, kind)]


def test_node_registers_and_polls_on_startup() -> None:
    client = Client()
    first, second = only(CallServers, client.feed(Started()))
    assert first.request == NodeRegister(region="global", node=node())
    assert second.request == NodeGetClientAllocs(
        region="global", node_id=uuid(1), secret_id=uuid(1001), token=uuid(1001), stale=True
    )
    assert not client.node.is_registered


def test_first_heartbeat_is_sent_within_ten_seconds() -> None:
    """client-node-11"""
    waits = set()
    for seed in range(30):
        client = Client(seed=seed)
        client.register()
        waits.add(client.until(BEAT))
        assert client.under_way[BEAT].request == NodeUpdateStatus(
            region="global", node_id=uuid(1), status="ready", token=node().secret_id
        )
    assert all(0 <= wait < 10 for wait in waits)
    assert len(waits) == 30
    dev = Client(dev_mode=True)
    dev.register()
    assert BEAT in dev.under_way


def test_next_heartbeat_is_sent_one_ttl_after_reply() -> None:
    client = Client()
    client.beat()
    for ttl in (12.5, 19.0):
        before = client.timers[BEAT] - client.now
        assert client.until(BEAT) == before
        client.now += 0.25
        client.feed(Beaten(msgspec.structs.replace(REPLY, heartbeat_ttl=ttl)))
        assert client.timers[BEAT] - client.now == pytest.approx(ttl)
    assert client.node.heartbeat_ttl == 19.0
    client.now += 5.0
    assert client.node.since_heartbeat(client.now) == 5.0
    assert client.node.node.status == "ready"


def test_server_list_is_updated_only_by_heartbeats() -> None:
    client = Client()
    client.feed(Started())
    assert not only(UseServers, client.feed(Registered(REPLY)))
    client.until(BEAT)
    (use,) = only(UseServers, client.feed(Beaten(REPLY)))
    assert use.servers == (Address("127.0.61.1", 4647), Address("127.0.61.2", 4647))


@pytest.mark.parametrize("servers", [None, (), (ServerInfo("", "dc1"), ServerInfo("x:y", ""))])
def test_reply_without_servers_counts_as_failure(servers: tuple[ServerInfo, ...] | None) -> None:
    """client-node-12"""
    client = Client()
    client.register()
    client.until(BEAT)
    effects = client.feed(Beaten(msgspec.structs.replace(REPLY, servers=servers)))
    assert not only(UseServers, effects)
    assert NO_SERVERS in only(Log, effects)[0].message
    assert client.timers[BEAT] - client.now <= 15.0


def test_invalid_server_addresses_are_skipped() -> None:
    servers = ("[::1]:4647", "127.0.0.1", "127.0.0.1:0", ":4647", "a:b:c:d", "127.0.0.1:99999")
    found = addresses_of([ServerInfo(text, "dc1") for text in servers])
    assert found == (Address("::1", 4647), Address("127.0.0.1", 4647))


@pytest.mark.parametrize(("dev", "low", "high"), [(False, 15.0, 30.0), (True, 1.0, 1.0)])
def test_failed_registration_is_retried(dev: bool, low: float, high: float) -> None:
    client = Client(dev_mode=dev)
    client.feed(Started())
    for _ in range(10):
        client.feed(CallFailed(REGISTER, LOST))
        assert low <= client.until(REGISTER) <= high
    assert client.node.since_heartbeat(client.now) == client.now - 1000.0


def test_deregistered_node_registers_again() -> None:
    client = Client()
    client.beat()
    client.until(BEAT)
    effects = client.feed(CallFailed(BEAT, "rpc error: node not found"))
    (call,) = only(CallServers, effects)
    assert call.call is REGISTER
    assert not client.node.is_registered
    assert BEAT not in client.timers
    client.feed(Registered(REPLY))
    assert 0 <= client.until(BEAT) < 10


@pytest.mark.parametrize(
    ("late", "low", "high"),
    [
        (-14.0, 1.0, 14.0),
        (-0.5, 1.0, 2.0),
        (0.5, 1.0, 2.0),
        (29.0, 1.0, 2.0),
        (40.0, 1.0, 30.0),
        (4000.0, 1.0, 30.0),
    ],
)
def test_failed_heartbeat_is_retried_before_deadline(late: float, low: float, high: float) -> None:
    """The heartbeat fails `late` seconds after the TTL expired."""
    waits = []
    for seed in range(50):
        client = Client(seed=seed)
        client.beat()
        client.until(BEAT)
        client.now += late
        client.feed(CallFailed(BEAT, LOST))
        waits.append(client.timers[BEAT] - client.now)
    assert low <= min(waits)
    assert max(waits) <= high
    if late == 4000.0:
        assert sum(25.0 <= wait <= BEAT_RETRY_MAX for wait in waits) > 40


def test_failed_first_heartbeat_uses_registration_retry_delay() -> None:
    client = Client()
    client.feed(Started())
    client.node._is_registered = True  # simulate an agent that is already registered
    client.feed(NodeChanged(node(name="other")))
    client.node._call(BEAT, client.now)
    client.under_way[BEAT] = CallServers(BEAT, NodeUpdateStatus())
    client.feed(CallFailed(BEAT, LOST))
    assert 15.0 <= client.timers[BEAT] - client.now <= 30.0


def test_polling_continues_from_last_index() -> None:
    client = Client()
    client.register()
    client.feed(Polled(ClientAllocs(index=3)))
    request = client.under_way[POLL].request
    assert isinstance(request, NodeGetClientAllocs)
    assert (request.min_index, request.stale) == (3, True)
    client.now += 300.0
    client.feed(Polled(ClientAllocs(index=3)))
    assert POLL in client.under_way
    client.feed(CallFailed(POLL, LOST))
    assert 30.0 <= client.until(POLL) <= 60.0


def test_nonblocking_poll_does_not_busy_loop() -> None:
    client = Client()
    client.beat()
    client.feed(Polled(ClientAllocs(index=3)))
    client.now += 2.0
    client.feed(Polled(ClientAllocs(index=3)))
    for _ in range(5):
        client.feed(Polled(ClientAllocs(index=3)))
        assert POLL not in client.under_way
        assert client.until(POLL) == 1.0


def test_successful_call_triggers_immediate_heartbeat() -> None:
    client = Client()
    client.beat()
    client.feed(OtherCallSucceeded())  # a heartbeat has just been answered
    assert BEAT not in client.under_way
    client.now += 5.0
    client.feed(OtherCallSucceeded())
    assert BEAT in client.under_way
    client.feed(Beaten(REPLY))
    client.now += 5.0
    client.feed(Polled(ClientAllocs(index=1)))
    assert BEAT in client.under_way


def test_successful_call_triggers_retry_of_failed_calls() -> None:
    client = Client()
    client.feed(Started())
    client.feed(CallFailed(REGISTER, LOST))
    client.feed(CallFailed(POLL, LOST))
    client.feed(OtherCallSucceeded())
    assert set(client.under_way) == {REGISTER, POLL}
    assert not client.timers


def test_changed_node_reregisters_and_keeps_heartbeating() -> None:
    client = Client()
    client.beat()
    due = client.timers[BEAT]
    client.feed(NodeChanged(node(name="other")))
    client.feed(NodeChanged(node(name="third")))
    assert 5.0 <= client.until(REGISTER) <= 10.0
    request = client.under_way[REGISTER].request
    assert isinstance(request, NodeRegister)
    assert request.node is not None
    assert (request.node.name, request.node.status) == ("third", "ready")
    client.feed(NodeChanged(node(name="fourth")))  # too late for the call in flight
    client.until(BEAT)  # while the call is in flight
    assert client.now == due
    client.feed(Beaten(REPLY))
    client.feed(CallFailed(REGISTER, LOST))
    assert client.timers[BEAT] - client.now == 15.0
    client.until(REGISTER)
    client.feed(Registered(REPLY))
    assert REGISTER in client.timers


def test_missed_heartbeat_is_logged() -> None:
    client = Client()
    client.beat()
    client.until(BEAT)
    client.now += 3.0  # late, but before the servers time out
    assert not only(Log, client.feed(Beaten(msgspec.structs.replace(REPLY, index=0))))
    client.until(BEAT)
    assert only(Log, client.feed(Beaten(REPLY)))[0].message == "missed heartbeat"


@pytest.mark.parametrize(("ttl", "wait"), [(0.0, 1.0), (-5.0, 1.0), (1e9, 3600.0)])
def test_invalid_ttl_is_tolerated(ttl: float, wait: float) -> None:
    client = Client()
    client.beat()
    client.until(BEAT)
    client.feed(Beaten(msgspec.structs.replace(REPLY, heartbeat_ttl=ttl)))
    assert client.timers[BEAT] - client.now == wait


_REPLIES = st.builds(
    NodeUpdate,
    heartbeat_ttl=st.floats(-10, 60),
    servers=st.sampled_from([None, (), SERVERS]),
)
_STEPS = st.one_of(
    st.tuples(st.just("answer"), _REPLIES),
    st.tuples(st.just("fail"), st.sampled_from([LOST, "node not found", "No cluster leader"])),
    st.tuples(st.just("poll"), st.integers(0, 5)),
    st.tuples(st.just("timer"), st.sampled_from(NodeCall)),
    st.tuples(st.just("time"), st.floats(0, 100)),
    st.tuples(st.just("other"), st.just(0)),
    st.tuples(st.just("changed"), st.just(0)),
)


@settings(max_examples=30)
@given(st.lists(_STEPS, max_size=60), st.randoms(use_true_random=False))
def test_random_inputs_never_stall_node(
    steps: list[tuple[str, object]], choice: random.Random
) -> None:
    """Each call type always has either a pending timer or exactly one call in flight."""
    client = Client()
    client.feed(Started())
    for kind, what in steps:
        under_way = [each for each in NodeCall if each in client.under_way]
        call = choice.choice(under_way) if under_way else None
        if kind == "answer" and isinstance(what, NodeUpdate) and call in (REGISTER, BEAT):
            client.feed(Registered(what) if call is REGISTER else Beaten(what))
        elif kind == "fail" and isinstance(what, str) and call is not None:
            client.feed(CallFailed(call, what))
        elif kind == "poll" and isinstance(what, int) and POLL in client.under_way:
            client.feed(Polled(ClientAllocs(index=what)))
        elif kind == "timer" and isinstance(what, NodeCall) and what in client.timers:
            client.until(what)
        elif kind == "time" and isinstance(what, float):
            client.now = min([client.now + what, *client.timers.values()])
        elif kind == "other":
            client.feed(OtherCallSucceeded())
        elif kind == "changed":
            client.feed(NodeChanged(node(name="other")))
        waiting = set(client.under_way) | set(client.timers)
        assert POLL in waiting
        assert BEAT in waiting if client.node.is_registered else REGISTER in waiting
        assert not set(client.under_way) & set(client.timers) - {REGISTER}
