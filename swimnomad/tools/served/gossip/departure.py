"""Announces to the outside members that all simulated nodes leave.

If a thousand nodes left through gossip, they would spend minutes on notifying each other, and a
real peer would mark most of them failed first. So each one sends its messages directly.
"""

import os
from collections.abc import Callable, Sequence
from functools import partial

import trio

from swimnomad.base.names import Address
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.plain import PlainNode
from swimnomad.protocol.swim.codecs import codecs
from swimnomad.protocol.swim.datagrams import USER_PREFIX
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import Dead
from swimnomad.protocol.wire.serf_bodies import LeaveIntent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.tools.served.gossip.bridge import Bridge

BURST, BURST_PAUSE = 50, 0.015
"""Packets in a row, and the seconds after them. A peer's receive buffer holds a few hundred."""
ROUNDS, ROUND_PAUSE = 2, 0.1
"""How often each message is sent, and the seconds for which a peer can then empty its queue."""


async def announce_leave(
    bridge: Bridge, nodes: Sequence[SerfNode], peers: Sequence[Address]
) -> None:
    """Send Serf's leave intents, and then memberlist's leave messages, whatever the faults.

    The simulation must have stopped, or the nodes would refute the peers' rebroadcasts.
    """

    async def send(senders: Sequence[SerfNode], message_of: Callable[[SerfNode], bytes]) -> None:
        packets = [(node.swim.address, _packed(node, message_of(node))) for node in senders]
        for _ in range(ROUNDS):
            for number, (source, packet) in enumerate(packets, 1):
                for peer in peers:
                    bridge.send(source, peer, packet)
                if number % BURST == 0:
                    await trio.sleep(BURST_PAUSE)
            await trio.sleep(ROUND_PAUSE)

    await send([node for node in nodes if not isinstance(node, PlainNode)], _leave_intent)
    await send(nodes, lambda node: encode(Dead(node.name, node.swim.own.incarnation, node.name)))


def _leave_intent(node: SerfNode) -> bytes:
    return USER_PREFIX + encode_serf(LeaveIntent(node.ltimes.member + 1, node.name))


def _packed(node: SerfNode, message: bytes) -> bytes:
    nonces = partial(os.urandom, NONCE_BYTES)
    codec, _ = codecs(node.config.swim, node.keyring or Keyring(), nonces, compression=False)
    return codec.pack(message)
