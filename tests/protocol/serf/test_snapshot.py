"""Serf snapshot files, and restarting from them."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base.names import Address, ip_of_host
from swimnomad.protocol.serf.events import (
    Member,
    QueryReceived,
    RejoinFinished,
    Status,
    UserEventReceived,
)
from swimnomad.protocol.serf.inputs import KeyAction, Rejoin
from swimnomad.protocol.serf.lamport import LTIME_MAX, Ltimes
from swimnomad.protocol.serf.snapshot import PoolSnapshot
from swimnomad.protocol.swim.inputs import JoinTarget
from tests.protocol.serf.helpers import Host, Net, serf_config
from tests.vectors.vector_files import load, wire_bytes

A, B = Address("127.0.1.1", 7946), Address("127.0.1.2", 7946)
SPACED = ("node with space", Address("127.0.1.3", 7946))
TEXTS = {vector["name"]: wire_bytes(vector).decode() for vector in load("snapshots")}


def read(text: str, *, rejoins: bool = True) -> PoolSnapshot:
    snapshot = PoolSnapshot()
    assert snapshot.read(text, rejoins_after_leave=rejoins) == []
    return snapshot


def member(name: str, address: Address, status: Status = Status.ALIVE) -> Member:
    return Member(name, ip_of_host(address.host), address.port, {}, status, b"")


@pytest.mark.parametrize(
    ("name", "rejoins", "nodes", "ltimes"),
    [
        ("snapshot-killed", True, {"a": A}, Ltimes(2, 5, 1)),
        ("snapshot-killed", False, {"a": A}, Ltimes(2, 5, 1)),
        ("snapshot-left", True, {"a": A, "b2": B}, Ltimes(4, 6, 1)),
        ("snapshot-left", False, {}, Ltimes(4, 0, 0)),
        ("snapshot-rejoin", True, {"a": A, "b2": B}, Ltimes(6, 6, 1)),
        ("snapshot-compacted", True, {"a": A, SPACED[0]: SPACED[1]}, Ltimes(41, 130, 0)),
    ],
)
def test_real_agent_snapshots_are_parsed(
    name: str, rejoins: bool, nodes: dict[str, Address], ltimes: Ltimes
) -> None:
    """serf-49: a leave clears nodes and clocks unless rejoin is enabled."""
    snapshot = read(TEXTS[name], rejoins=rejoins)
    assert (snapshot.nodes, snapshot.ltimes) == (nodes, ltimes)


def test_snapshot_format_matches_real_agents() -> None:
    snapshot = PoolSnapshot()
    pool = [member("a", A), member("b", B), member(*SPACED)]
    text = snapshot.update(pool, Ltimes(1, 0, 0))
    text += snapshot.update(pool, Ltimes(2, 5, 1))
    pool[1:] = [member("b", B, Status.LEFT), member(*SPACED, Status.FAILED)]
    text += snapshot.update(pool, Ltimes(2, 5, 1))
    assert snapshot.update(pool, Ltimes(2, 5, 1)) == ""
    real = TEXTS["snapshot-running"].splitlines()
    # Real agents write a line for every event, whereas we update the snapshot periodically.
    between = {f"event-clock: {number}" for number in range(1, 5)}
    assert sorted(text.splitlines()) == sorted(line for line in real if line not in between)


def test_freshly_started_node_keeps_previous_members_in_snapshot() -> None:
    snapshot = read(f"alive: a {A}\nalive: b {B}\n")
    assert snapshot.update([member("a", A)], Ltimes()) == ""
    assert set(snapshot.nodes) == {"a", "b"}


def test_invalid_lines_are_reported_and_skipped() -> None:
    snapshot = PoolSnapshot()
    text = (
        "# a remark\ncoordinate: {}\nalive: b 127.0.1.2\nalive: c [::1]:99999\nclock: -1\n"
        f"clock: {LTIME_MAX + 1}\nhello\nalive: d [fd00::1]:7946\nclock: 7\nclock: 12"
    )
    nonsense = snapshot.read(text, rejoins_after_leave=True)
    assert [line.partition(":")[0] for line in nonsense] == [f"line {n}" for n in range(3, 8)]
    assert snapshot.nodes == {"d": Address("fd00::1", 7946)}
    assert snapshot.ltimes == Ltimes(member=7)  # the last line is truncated


ADDRESSES = st.builds(
    Address,
    st.one_of(st.ip_addresses(v=4), st.just("fd00::1")).map(str),
    st.integers(min_value=1, max_value=65_535),
)
MEMBERS = st.builds(
    member,
    st.text(st.characters(max_codepoint=0x2100) | st.just("\udcff"), max_size=8),
    ADDRESSES,
    st.sampled_from([Status.ALIVE, Status.LEAVING, Status.LEFT, Status.FAILED]),
)


@given(st.lists(st.lists(MEMBERS, max_size=5), max_size=4), st.integers(0, LTIME_MAX))
@settings(max_examples=15)
def test_snapshot_round_trip(pools: list[list[Member]], ltime: int) -> None:
    snapshot = PoolSnapshot()
    text = "".join(snapshot.update(pool, Ltimes(event=ltime)) for pool in pools)
    for again in (read(text), read(snapshot.text())):
        assert again.nodes == snapshot.nodes
        assert again.ltimes == snapshot.ltimes


# --- restarting from a snapshot


def snapshot_of(host: Host) -> PoolSnapshot:
    """Return the contents of a node's snapshot file."""
    snapshot = PoolSnapshot()
    text = snapshot.update(host.node.members.values(), host.node.ltimes)
    return read(text)


def restart(net: Net, host: Host, known: Rejoin) -> Host:
    again = net.add(serf_config(host.name), address=host.address)
    again.feed(known)
    return again


@pytest.mark.parametrize("is_forced_out", [False, True])
def test_restarted_node_rejoins_without_replaying_old_events(is_forced_out: bool) -> None:
    """serf-21"""
    net = Net()
    a, b, c = net.pool(3)
    a.user_event("old")
    a.query("old")
    net.until(lambda: bool(b.announced(UserEventReceived)))
    known = snapshot_of(b).rejoin()
    b.kill()
    net.until(lambda: a.status("b") == c.status("b") == "failed")
    if is_forced_out:
        a.force_leave("b")
        net.until(lambda: a.status("b") == c.status("b") == "left")
    again = restart(net, b, known)
    net.until(lambda: a.status("b") == c.status("b") == "alive")
    (outcome,) = again.announced(RejoinFinished)
    assert outcome.by in (JoinTarget(a.address, "a"), JoinTarget(c.address, "c"))
    a.user_event("new")
    a.query("new")
    net.until(lambda: bool(again.announced(UserEventReceived)))
    net.run(60.0)
    assert [event.name for event in again.announced(UserEventReceived)] == ["new"]
    assert [query.name for query in again.announced(QueryReceived)] == ["new"]
    assert a.status("b") == c.status("b") == "alive"


def test_rejoin_tries_known_members_until_one_responds() -> None:
    net = Net()
    a, b, c, d = net.pool(4)
    known = snapshot_of(a).rejoin()
    for host in (a, b, c):
        host.kill()
    again = restart(net, a, known)
    net.until(lambda: bool(again.announced(RejoinFinished)))
    (outcome,) = again.announced(RejoinFinished)
    assert outcome.by == JoinTarget(d.address, "d")
    assert 1 <= outcome.tried <= 3
    d.kill()
    again.kill()
    alone = restart(net, a, known)
    net.until(lambda: bool(alone.announced(RejoinFinished)))
    assert alone.announced(RejoinFinished) == [RejoinFinished(None, 3)]
    net.run(60.0)
    assert len(alone.announced(RejoinFinished)) == 1


def test_node_does_not_rejoin_its_own_address_under_old_name() -> None:
    net = Net()
    a = net.add(serf_config("a"))
    a.feed(Rejoin((JoinTarget(a.address, "b"), JoinTarget(Address("10.1.1.1", 1), "a")), 0, 0, 0))
    net.run(60.0)
    assert a.announced(RejoinFinished) == []


def test_leave_cancels_rejoin() -> None:
    net = Net()
    a = net.add(serf_config("a"))
    nobody = tuple(JoinTarget(Address(f"10.1.1.{n}", 1), f"n{n}") for n in range(1, 9))
    a.feed(Rejoin(nobody, 0, 0, 0))
    a.leave()
    net.run(120.0)
    assert a.announced(RejoinFinished) == []


def test_key_queries_advance_snapshot_query_clock() -> None:
    """Internal queries advance the snapshot's query clock, as in Serf."""
    a = Net().add(serf_config("a"))
    before = a.node.ltimes
    a.change_keys(KeyAction.LIST)
    assert a.node.ltimes == before._replace(query=before.query + 1)


def test_events_are_accepted_at_maximum_clock_value() -> None:
    net = Net()
    a = net.add(serf_config("a"))
    a.feed(Rejoin((), LTIME_MAX, LTIME_MAX, LTIME_MAX))
    a.user_event("last")
    assert [event.name for event in a.announced(UserEventReceived)] == ["last"]


def test_removed_member_is_written_once_although_it_is_no_longer_listed() -> None:
    snapshot = PoolSnapshot()
    snapshot.update([member("a", A), member("b", B)], Ltimes())
    snapshot.remove("b")
    snapshot.remove("unknown")
    assert snapshot.update([member("a", A)], Ltimes()) == "not-alive: b\n"
    assert snapshot.update([member("a", A)], Ltimes()) == ""
    assert snapshot.nodes == {"a": A}


def test_member_that_returns_before_the_next_update_stays_in_the_snapshot() -> None:
    snapshot = PoolSnapshot()
    text = snapshot.update([member("b", B)], Ltimes())
    snapshot.remove("b")
    text += snapshot.update([member("b", B)], Ltimes())
    assert read(text).nodes == snapshot.nodes == {"b": B}
