"""Real gossip ports for simulated nodes, so that programs on this machine can join them.

Start with `gateway.py`. `tools/sim_api/served.py` drives it in real time.
"""
