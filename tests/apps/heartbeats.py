"""A minimal membership protocol: each node sends a UDP packet to all others every second."""

import asyncio
import time

TIMEOUT = 3.5
heard = {}


class Receiver(asyncio.DatagramProtocol):
    def __init__(self, name, *, forgives):
        self.times = heard[name] = {}
        self.forgives = forgives

    def datagram_received(self, data, source):
        now = time.monotonic()
        if self.forgives or now - self.times.get(source, now) < TIMEOUT:
            self.times[source] = now


async def main(name, *, forgives=True):
    transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
        lambda: Receiver(name, forgives=forgives), ("0.0.0.0", 9000)
    )
    while True:
        for peer in heard:
            transport.sendto(b"alive", (peer, 9000))
        await asyncio.sleep(1)


async def unforgiving(name):
    await main(name, forgives=False)


def members(name):
    return [peer for peer, last in heard[name].items() if time.monotonic() - last < TIMEOUT]
