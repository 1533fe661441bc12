"""Real gossip ports for simulated nodes, so that programs on this machine can join them.

Start with `gateway.py`. `tools/served/cluster.py` drives it in real time.
"""
