"""Fakes of other server implementations: their RPC, and the gossip of a real Nomad server."""

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import msgspec
import trio

from swimnomad.base.names import Address
from swimnomad.live.gossip.bind import bind_pair
from swimnomad.live.gossip.endpoint import GossipEndpoint
from swimnomad.live.rpc.failures import unknown_method
from swimnomad.live.rpc.listener import serve_rpc
from swimnomad.live.rpc.service import Peer, StreamingHandler
from swimnomad.nomad.api.fields import codec_of
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.swim.inputs import Start
from tests.live.live_support import fresh_address
from tests.live.rpc_clusters import server_config

OF_NOMAD = frozenset({"Job", "Status"})
OF_FIRST_RELEASE = frozenset({"Status"})


class OtherProgram:
    """An RPC server that exposes these services but implements only the peer list."""

    def __init__(self, services: frozenset[str]) -> None:
        self._services = services

    async def answer(self, method: str, arguments: bytes, peer: Peer) -> bytes:
        if method == "Status.Peers":
            return codec_of(tuple[str, ...]).encode(("10.0.0.1:4647",))
        raise unknown_method(method, self._services)

    def streaming(self, method: str) -> StreamingHandler | None:
        return None


@asynccontextmanager
async def other_program(services: frozenset[str]) -> AsyncIterator[Address]:
    async with trio.open_nursery() as nursery:
        yield await nursery.start(serve_rpc, fresh_address(), OtherProgram(services))
        nursery.cancel_scope.cancel()


@asynccontextmanager
async def nomad_region(rpc: Address) -> AsyncIterator[tuple[str, GossipEndpoint]]:
    """Gossip as a Nomad server with this RPC address; yield the address to join."""
    config = server_config("real", bind_addr=rpc.host)
    config = msgspec.structs.replace(
        config, ports=msgspec.structs.replace(config.ports, rpc=rpc.port)
    )
    core = NomadCore(config, random.Random(1), node_id="its id")
    sockets = bind_pair(config.bind("serf"))
    endpoint = GossipEndpoint(core, sockets, first=(Start(sockets.address),))
    async with trio.open_nursery() as nursery:
        await nursery.start(endpoint.serve)
        yield str(sockets.address), endpoint
        nursery.cancel_scope.cancel()
