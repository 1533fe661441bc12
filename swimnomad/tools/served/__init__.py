"""Simulated nodes that other programs can reach, through their `api` and their `gossip` ports.

Start with `cluster.py`, which runs them in real time. `__main__.py` is `cluster up --on sim`.
"""
