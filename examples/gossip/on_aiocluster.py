"""Runs aiocluster, with its default settings, on simulated nodes."""

import asyncio

from aiocluster import Cluster, Config, NodeId

clusters: dict[str, Cluster] = {}


async def main(name: str) -> None:
    node = NodeId(name, gossip_advertise_addr=(name, 7000))
    first = next(iter(clusters), name)
    clusters[name] = Cluster(Config(node, seed_nodes=[(first, 7000)]))
    async with clusters[name]:
        await asyncio.Future()


def members(name: str) -> list[str]:
    return [node.name for node in clusters[name].live_nodes()]
