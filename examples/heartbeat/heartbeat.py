"""A first failure detector: all-to-all heartbeats with a fixed timeout.

Usage: heartbeat.py NAME ADDRESS:PORT [PEER_ADDRESS:PORT ...]

Every node sends its name to every peer twice a second. A peer that has been silent for two seconds
is dead. It looks right, and it passes `kill-one`. `short-freeze` shows what it misses.
"""

import socket
import sys
import time

INTERVAL = 0.5
TIMEOUT = 2.0


def parse_address(text: str) -> tuple[str, int]:
    """Split `10.0.0.1:7946` into host and port."""
    host, port = text.split(":")
    return host, int(port)


def main() -> None:
    """Run one node until it is killed."""
    name = sys.argv[1]
    peers = [parse_address(peer) for peer in sys.argv[3:]]
    sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sock.bind(parse_address(sys.argv[2]))
    sock.settimeout(0.1)

    last_heard: dict[str, float] = {}
    next_heartbeat = 0.0

    while True:
        now = time.monotonic()

        # Tell the peers that we are alive.
        if now >= next_heartbeat:
            next_heartbeat = now + INTERVAL
            for peer in peers:
                sock.sendto(name.encode(), peer)

        # Remove the peers that have been silent for too long.
        for member, heard in list(last_heard.items()):
            if now - heard > TIMEOUT:
                del last_heard[member]
                print(f"{member} is down")

        # Receive one heartbeat.
        try:
            member = sock.recv(256).decode(errors="replace")
        except TimeoutError:
            continue
        if member not in last_heard:
            print(f"{member} is up")
        last_heard[member] = time.monotonic()


if __name__ == "__main__":
    main()
