"""Our nodes and real Serf agents agree on the membership of a mixed pool.

One scenario covers the whole member lifecycle. Each action is applied to a real agent and
to one of our nodes, and all members are checked. The scenario runs unencrypted,
encrypted, and with the older protocol version that Nomad servers use.
"""

from collections.abc import Mapping
from functools import partial
from pathlib import Path

import pytest
import trio

from swimnomad.protocol.serf.events import Lifecycle
from swimnomad.protocol.serf.snapshot import PoolSnapshot
from tests.interop.pools import (
    PATIENCE,
    MixedPool,
    Peer,
    all_of,
    exchange_among,
    mixed_pool,
    until,
    until_seen,
)

pytestmark = [pytest.mark.live, pytest.mark.needs("serf")]

REAL = ("real-1", "real-2", "real-3")
OURS = ("ours-1", "ours-2", "ours-3")
ALL_ALIVE = dict.fromkeys((*REAL, *OURS), "alive")
REAL_LEFT = ALL_ALIVE | {"real-2": "left"}


async def start_all(pool: MixedPool) -> dict[str, Peer]:
    peers: dict[str, Peer] = {}

    async def start_real(name: str) -> None:
        peers[name] = await pool.real(name)

    async def start_ours(name: str) -> None:
        peers[name] = await pool.ours(name)

    await all_of(
        *(partial(start_real, name) for name in REAL), *(partial(start_ours, name) for name in OURS)
    )
    return peers


async def join_both_ways(peers: dict[str, Peer]) -> None:
    """Join real agents through our nodes, and vice versa."""
    await peers["ours-1"].join(peers["real-1"])
    await all_of(
        partial(peers["real-2"].join, peers["ours-1"]),
        partial(peers["real-3"].join, peers["ours-1"]),
        partial(peers["ours-2"].join, peers["real-1"]),
        partial(peers["ours-3"].join, peers["real-1"]),
    )
    await until_seen(list(peers.values()), ALL_ALIVE)


async def check_tags_and_events(peers: dict[str, Peer]) -> None:
    """Check that tags and user events from both implementations reach all members."""
    await all_of(
        partial(peers["real-1"].set_tag, "role", "web"),
        partial(peers["ours-1"].set_tag, "role", "db"),
        partial(peers["real-2"].send_event, "deploy", "v1"),
        partial(peers["ours-2"].send_event, "rollback", "v0"),
    )

    async def everybody_knows() -> bool:
        for peer in peers.values():
            members = await peer.members()
            tags = (members["real-1"][1].get("role"), members["ours-1"][1].get("role"))
            events = [await peer.has_received(event) for event in ("deploy", "rollback")]
            if tags != ("web", "db") or not all(events):
                return False
        return True

    nudge = exchange_among(list(peers.values()))
    await until("tags and events are known to all", everybody_knows, nudge=nudge)


async def leave_real(peers: dict[str, Peer]) -> None:
    """Make a real agent leave gracefully.

    No member may have failed recently. Gossip goes to those too, so they could get all copies of
    the leave intent, and the others would list a failure.
    """
    # memberlist's queue reuses IDs, so another message of the same length can replace the real
    # agent's own leave, and `serf leave` then times out. It must leave while the pool is quiet.
    await until("the joins have been gossiped", partial(intents_are_drained, peers))
    await peers.pop("real-2").leave()
    await until_seen(list(peers.values()), REAL_LEFT)


async def fail_and_force_leave(peers: dict[str, Peer], before: dict[str, str]) -> None:
    """Kill a real agent and one of ours; force-leave each via the other implementation."""
    await all_of(peers.pop("real-3").kill, peers.pop("ours-3").kill)
    rest = list(peers.values())
    await until_seen(rest, before | {"real-3": "failed", "ours-3": "failed"})
    await all_of(
        partial(peers["real-1"].force_leave, "ours-3"),
        partial(peers["ours-1"].force_leave, "real-3"),
    )
    await until_seen(rest, before | {"real-3": "left", "ours-3": "left"})


async def restart_killed(pool: MixedPool, peers: dict[str, Peer]) -> None:
    """Rejoin each killed member via the other implementation."""

    async def bring_back_real() -> None:
        peers["real-3"] = await pool.real("real-3")
        await peers["real-3"].join(peers["ours-1"])

    async def bring_back_ours() -> None:
        peers["ours-3"] = await pool.ours("ours-3")
        await peers["ours-3"].join(peers["real-1"])

    survivors = list(peers.values())
    await until("the force-leaves have been gossiped", partial(intents_are_drained, peers))
    await all_of(bring_back_real, bring_back_ours)
    await until_seen(survivors, REAL_LEFT, exchange_among(list(peers.values())))


async def leave_ours(peers: dict[str, Peer]) -> None:
    """Make one of our nodes leave gracefully. As in `leave_real`, no member may be failed."""
    await peers.pop("ours-2").leave()
    survivors = [peers["real-1"], peers["ours-1"]]  # The restarted members never knew real-2.
    nudge = exchange_among(list(peers.values()))
    await until_seen(survivors, REAL_LEFT | {"ours-2": "left"}, nudge)


async def intents_are_drained(peers: Mapping[str, Peer]) -> bool:
    """Return whether all join and leave intents have been gossiped.

    A real agent that receives a prune after the member has rejoined erases it permanently.
    """
    return not sum([await peer.intents_waiting() for peer in peers.values()])


async def prune_and_return(pool: MixedPool, peers: dict[str, Peer]) -> None:
    """Prune each departed member via the other implementation, then rejoin it."""

    async def prune() -> None:
        await all_of(
            partial(peers["real-1"].force_leave, "ours-2", prune=True),
            partial(peers["ours-1"].force_leave, "real-2", prune=True),
        )

    await prune()
    await until_seen(list(peers.values()), dict.fromkeys(peers, "alive"), nudge=prune)
    await until("no prune is on its way any more", partial(intents_are_drained, peers))
    peers["real-2"] = await pool.real("real-2")
    peers["ours-2"] = await pool.ours("ours-2")
    await all_of(
        partial(peers["real-2"].join, peers["ours-1"]),
        partial(peers["ours-2"].join, peers["real-1"]),
    )
    await until_seen(list(peers.values()), ALL_ALIVE)


@pytest.mark.smoke
async def test_encrypted_mixed_pool_joins_gossips_and_detects_failures(tmp_path: Path) -> None:
    with trio.fail_after(300):
        async with mixed_pool(tmp_path, key=bytes(range(32))) as pool:
            peers = await start_all(pool)
            await join_both_ways(peers)
            await check_tags_and_events(peers)
            await fail_and_force_leave(peers, ALL_ALIVE)


@pytest.mark.parametrize(
    ("protocol", "key"),
    [(5, None), (5, bytes(range(32))), (4, None)],
    ids=["plain", "encrypted", "protocol 4"],
)
@pytest.mark.real_clock
async def test_mixed_pool_converges_through_member_lifecycle(
    tmp_path: Path, protocol: int, key: bytes | None
) -> None:
    with trio.fail_after(300):
        async with mixed_pool(tmp_path, protocol=protocol, key=key) as pool:
            peers = await start_all(pool)
            await join_both_ways(peers)
            await check_tags_and_events(peers)
            await leave_real(peers)
            await fail_and_force_leave(peers, REAL_LEFT)
            await restart_killed(pool, peers)
            await leave_ours(peers)
            await prune_and_return(pool, peers)


@pytest.mark.real_clock
async def test_node_without_key_cannot_join(tmp_path: Path) -> None:
    with trio.fail_after(60):
        async with mixed_pool(tmp_path, key=bytes(32)) as locked:
            inside = await locked.real("inside")
            async with mixed_pool(tmp_path) as outside:
                stranger = await outside.ours("stranger")
                with pytest.raises(AssertionError, match="joined=0"):
                    await stranger.join(inside)
            assert list(await inside.members()) == ["inside"]


@pytest.mark.real_clock
async def test_snapshots_are_compatible_with_serf(tmp_path: Path) -> None:
    """serf-21"""
    file = tmp_path / "snapshot"
    flags = (f"-snapshot={file}", "-rejoin")
    async with mixed_pool(tmp_path) as pool:
        anchor, real = await pool.real("anchor"), await pool.real("moves", *flags)
        await real.join(anchor)
        await until_seen([anchor, real], {"anchor": "alive", "moves": "alive"})
        await anchor.send_event("old", "")
        await until("the event is there", partial(real.has_received, "old"))
        await real.leave()  # a kill would lose unflushed snapshot entries

        snapshot = PoolSnapshot()
        assert snapshot.read(file.read_text(), rejoins_after_leave=True) == []
        ours = await pool.ours("moves", snapshot.rejoin())
        await until_seen([anchor, ours], {"anchor": "alive", "moves": "alive"})
        assert not await ours.has_received("old")
        snapshot.update(ours.node.members.values(), ours.node.ltimes)
        await ours.kill()

        file.write_text(snapshot.text())
        again = await pool.real("moves", *flags)
        await until_seen([anchor, again], {"anchor": "alive", "moves": "alive"})
        await anchor.send_event("new", "")
        await until("the event is there", partial(again.has_received, "new"))
        assert again.log().count("Received event: user-event: old") == 1  # not replayed


@pytest.mark.real_clock
async def test_duplicate_name_shuts_down_newer_node_in_mixed_pool(tmp_path: Path) -> None:
    """serf-28: our node loses a name conflict to a real agent, and vice versa."""
    async with mixed_pool(tmp_path) as pool:
        first = await pool.real("real-1")
        real, ours = await pool.real("real-2"), await pool.ours("ours-2")
        for peer in (real, ours):
            await peer.join(first)
        known = dict.fromkeys(("real-1", "real-2", "ours-2"), "alive")
        await until_seen([first, real, ours], known)

        pool.release_address("real-2")
        pool.release_address("ours-2")
        second_real, second_ours = await pool.real("ours-2"), await pool.ours("real-2")
        await all_of(partial(second_real.join, first), partial(second_ours.join, first))

        async def has_given_way() -> bool:
            return second_ours.node.lifecycle is Lifecycle.SHUTDOWN

        await until("the node of ours stops", has_given_way)
        with trio.fail_after(PATIENCE):
            await second_real.until_ended()
        await until_seen([first, real, ours], known)
        assert ours.node.lifecycle is Lifecycle.ALIVE
