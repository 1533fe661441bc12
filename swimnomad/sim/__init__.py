"""The simulator: runs the protocol core in virtual time, reproducibly from a seed.

Read `world.py` first, then `host.py` and `network.py`. `cluster.py` boots a cluster in a world, and
`model/` is a separate model for very large clusters. Raft servers and applications are features.

Nodes share equal member records and messages to save memory, so an entry is changed only through
`MemberTable.edit`. Messages are compressed as on a real network, because links and results count
bytes. Only nodes with real ports send them uncompressed, to keep up with real time.
"""
