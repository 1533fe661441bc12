"""Packet captures in the formats of tcpdump and Wireshark.

A capture is read in layers: `files.py` yields its frames, and `segments.py` their UDP and TCP
payloads. `decoding.py` and `connections.py` find the gossip messages in those, and `trace.py`
writes them as a packet trace. `export.py` writes the packets of a simulated run as a capture.

dpkt parses the files, and the agents' own codecs decode the messages. Packets are not matched with
arrivals as in a journal's trace, because a capture cannot show that a packet was read.
"""
