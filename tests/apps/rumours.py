"""A membership protocol without incarnations, in which old news overrides new.

Every second, each node sends all others the names that it lists as failed. A node believes what it
heard last, whether that is a peer's own packet or another node's claim about it.
"""

import asyncio
import time

NODES = ("node-1", "node-2", "node-3")
PORT, TIMEOUT, REPEATS = 9100, 2.5, 6
statuses = {}


class Gossiper(asyncio.DatagramProtocol):
    def __init__(self, name):
        self.heard = {peer: time.monotonic() for peer in NODES if peer != name}
        self.statuses = statuses[name] = dict.fromkeys(self.heard, "alive")
        self.claims = {}

    def datagram_received(self, data, source):
        _, sender, *failed = data.decode().split()
        self.heard[sender], self.statuses[sender] = time.monotonic(), "alive"
        self.statuses.update({peer: "failed" for peer in failed if peer in self.statuses})

    def news(self):
        for peer, last in self.heard.items():
            if time.monotonic() - last > TIMEOUT:
                self.statuses[peer], self.claims[peer] = "failed", REPEATS
        self.claims = {peer: left - 1 for peer, left in self.claims.items() if left}
        return list(self.claims)


async def main(name):
    transport, node = await asyncio.get_running_loop().create_datagram_endpoint(
        lambda: Gossiper(name), ("0.0.0.0", PORT)
    )
    await asyncio.sleep(0.1 + NODES.index(name) / 4)
    while True:
        await asyncio.sleep(0.01)  # After a pause, read the queued packets before any timeout.
        packet = " ".join(["<script>hello</script>", name, *node.news()]).encode()
        for peer in node.heard:
            transport.sendto(packet, (peer, PORT))
        await asyncio.sleep(0.99)


def members(name):
    return statuses.get(name, {})
