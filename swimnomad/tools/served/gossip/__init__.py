"""Real gossip ports for simulated nodes, so that programs on this machine can join them.

Start with `gateway.py`. `tools/served/cluster.py` drives it in real time.

Real peers are behind the network's gateway. A member filter decides who may join, and nodes with
real ports check a pool before they send it their state.
"""
