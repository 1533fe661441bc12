"""The state of an Alertmanager. The fields were checked on Alertmanager 0.25."""

import msgspec

from swimnomad.products.state.api import Requests, StateApi
from swimnomad.products.state.views import Member, NodeView

_STATUS = "/api/v2/status"


class _Peer(msgspec.Struct):
    name: str
    address: str


class _Cluster(msgspec.Struct):
    name: str = ""
    peers: list[_Peer] | None = None


class _Status(msgspec.Struct):
    cluster: _Cluster


async def _read_node(requests: Requests) -> NodeView:
    if (status := await requests.get(_STATUS, _Status)) is None:
        return NodeView()
    # With clustering turned off, it does not even list itself.
    members = tuple(map(_member, status.cluster.peers or ()))
    for member in members:
        if member.full_name == status.cluster.name:
            return NodeView(
                name=member.name, host=member.host, gossip_port=member.port, members=members
            )
    return NodeView(members=members)


def _member(peer: _Peer) -> Member:
    """Name a peer after its address, since its own name is random."""
    host, _, port = peer.address.rpartition(":")
    return Member(
        name=peer.address,
        full_name=peer.name,
        host=host.strip("[]"),
        port=int(port) if port.isdecimal() and len(port) <= 5 else 0,
    )


ALERTMANAGER_API = StateApi(
    fingerprints={_STATUS: r'"cluster"\s*:'}, paths={_STATUS: ""}, read_node=_read_node
)
