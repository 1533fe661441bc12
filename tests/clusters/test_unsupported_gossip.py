"""`--attach` says why it cannot read a member list that is compressed with Snappy."""

import pytest
import trio

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.survey import Survey
from swimnomad.errors import ClusterRefusal
from swimnomad.products.program import Program
from swimnomad.protocol.wire.compression import COMPRESSED, Compressed
from swimnomad.protocol.wire.messages import MessageType
from tests.clusters.test_places import ReadOnlyPlace

SNAPPY = 1
"""Source: grafana/memberlist, compress.go."""


async def reply_with_snappy(stream: trio.SocketStream) -> None:
    await stream.receive_some()
    await stream.send_all(
        bytes([MessageType.COMPRESS]) + COMPRESSED.encode(Compressed(SNAPPY, b"x"))
    )


@pytest.mark.real_clock
async def test_snappy_is_named_instead_of_a_missing_key(nursery):
    (listener,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
    await nursery.start(trio.serve_listeners, reply_with_snappy, [listener])
    node = AttachedNode("n1", "127.0.0.1", Program(product="loki"))
    node.ports[node.port] = listener.socket.getsockname()[1]
    with pytest.raises(ClusterRefusal) as refused:
        await Survey(ReadOnlyPlace("", "", [node])).drop_non_members()
    assert str(refused.value) == (
        "cannot read the member list of n1: only LZW compression is supported, not Snappy; "
        "set `memberlist.compression_algorithm` to `lzw`"
    )
