"""Asks simulated nodes in every way to contact two addresses, and prints what has arrived there.

It must run in a network namespace that has both.
"""

import select
import socket

from swimnomad import Cluster
from swimnomad.base.names import ip_of_host
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Alive, IndirectPing, Ping
from tests.tools.served.gossip.wire import SERF_VERSIONS

NODE, PORT = ("127.0.0.1", 4648), 7946


def announce(cluster, host):
    ip = ip_of_host(host)
    with (
        socket.socket(type=socket.SOCK_DGRAM) as sender,
        socket.socket(type=socket.SOCK_DGRAM) as udp,
        socket.create_server((host, PORT)) as tcp,
    ):
        udp.bind((host, PORT))
        sender.sendto(encode(Alive(host, 1, ip, PORT, None, SERF_VERSIONS)), NODE)
        sender.sendto(encode(Ping(1, "node-1", ip, PORT)), NODE)
        sender.sendto(encode(IndirectPing(2, host, ip, PORT, True)), NODE)
        udp.sendto(encode(Ping(3, "node-1")), NODE)
        cluster.http("node-1", timeout=60).put(f"/v1/agent/join?address={host}:{PORT}")
        cluster.run(3)  # Each node probes every member in this time.
        ready, _, _ = select.select([udp, tcp], [], [], 0)
        is_member = host in [member.name for member in cluster.members("node-1")]
    found = {"member": is_member, "UDP": udp in ready, "TCP": tcp in ready}
    print(f"{host}: {', '.join(filter(found.get, found))}".rstrip())


if __name__ == "__main__":
    with Cluster(2, product="serf", profile="local", listen=NODE[0]) as simulated:
        announce(simulated, "127.9.0.9")
        announce(simulated, "10.77.0.1")
