"""Runs swim-protocol, with its default settings, on simulated nodes."""

import asyncio

from swimprotocol.members import Members
from swimprotocol.udp import UdpConfig, UdpTransport
from swimprotocol.worker import Worker

STATUSES = {"ONLINE": "alive", "SUSPECT": "suspect", "OFFLINE": "failed"}
lists = {}


async def main(name: str) -> None:
    lists[name] = []
    await asyncio.sleep(0.1)  # Even the first node needs a peer, so wait for the second.
    peers = [f"{node}:2001" for node in lists][:2]
    config = UdpConfig(secret="example", local_name=f"{name}:2001", peers=peers)
    lists[name] = Members(config)
    worker = Worker(config, lists[name])
    async with UdpTransport(config, worker), worker:
        await asyncio.Future()


def members(name: str) -> dict[str, str]:
    return {member.name: STATUSES[member.status.name] for member in lists[name]}
