"""The simulator: runs the protocol core in virtual time, reproducibly from a seed.

Read `world.py` first, then `host.py` and `network.py`. `cluster.py` boots a cluster in a world,
`servers/` adds Raft, and `model/` is a separate vectorised model for very large clusters.
"""
