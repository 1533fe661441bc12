"""The memberlist and Serf wire formats: stateless conversion between bytes and messages.

Start with `messages.py`, which defines the messages, and `codec.py`, which encodes them.
`packets.py` (UDP) and `frames.py` (TCP) add compression, checksums, encryption and labels.
Functions named `*_untrusted` accept arbitrary bytes from peers.
"""
