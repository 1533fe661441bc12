"""Queries and key changes between real Serf agents and our nodes, in both directions."""

import base64
from functools import partial
from pathlib import Path

import pytest
import trio

from tests.interop.pools import MixedPool, Peer, all_of, mixed_pool, until, until_seen

pytestmark = [pytest.mark.live, pytest.mark.needs("serf"), pytest.mark.real_clock]

OLD, NEW = bytes(range(32)), bytes(range(32, 48))
NAMES = {"real-1", "real-2", "ours-1", "ours-2"}


async def start(pool: MixedPool) -> dict[str, Peer]:
    """Start two real agents and two of our nodes, and wait for convergence."""
    peers: dict[str, Peer] = {}
    for name in sorted(NAMES):
        peers[name] = await (pool.real if name.startswith("real") else pool.ours)(name)
    first, *others = peers.values()
    await all_of(*(partial(other.join, first) for other in others))
    await until_seen(list(peers.values()), dict.fromkeys(peers, "alive"))
    return peers


async def test_query_from_either_implementation_is_answered_by_both(tmp_path: Path) -> None:
    with trio.fail_after(120):
        async with mixed_pool(tmp_path) as pool:
            peers = await start(pool)
            for name in ("real-1", "ours-1"):
                for relay in (0, 2):

                    async def all_answer(asker: Peer = peers[name], relay: int = relay) -> bool:
                        # Gossip may miss a member, but each member that it reaches must ack and
                        # respond.
                        acks, answers = await asker.query("load", relay=relay)
                        assert answers == {node: node for node in acks}
                        return acks == NAMES

                    await until(f"all answer {name}", all_answer)


async def test_either_implementation_can_rotate_the_key(tmp_path: Path) -> None:
    old, new = (base64.b64encode(key).decode() for key in (OLD, NEW))
    with trio.fail_after(120):
        async with mixed_pool(tmp_path, key=OLD) as pool:
            peers = await start(pool)
            real, ours = peers["real-1"], peers["ours-1"]
            steps = ((real, "install", new), (ours, "use", new), (real, "remove", old))
            for peer, operation, key in steps:

                async def has_succeeded(
                    peer: Peer = peer, operation: str = operation, key: str = key
                ) -> bool:
                    return not await peer.change_keys(operation, key)

                await until(f"{peer.name}: {operation}", has_succeeded)
            for peer in (real, ours):

                async def only_the_new_one_is_left(peer: Peer = peer) -> bool:
                    return await peer.keys() == {new: len(NAMES)}

                await until("all have the new key alone", only_the_new_one_is_left)
                assert "4/4 nodes reported failure" in await peer.change_keys("remove", new)
            await until_seen(list(peers.values()), dict.fromkeys(NAMES, "alive"))


async def test_both_implementations_estimate_rtt(tmp_path: Path) -> None:
    with trio.fail_after(60):
        async with mixed_pool(tmp_path) as pool:
            real, ours = await pool.real("real"), await pool.ours("ours")
            await real.join(ours)

            async def both_know() -> bool:
                known = ours.node.coordinates
                assert known is not None
                return "real" in known and await real.rtt("ours") is not None

            await until("both have probed the other", both_know)
            found = await real.rtt("ours")
            assert found is not None
            assert 0 < found < 1
            assert real.name in (ours.node.coordinates or {})
