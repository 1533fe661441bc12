"""Simulated Nomad servers: Raft, its disk and its transport in virtual time.

Start with `region.py`, then `server.py`.
"""
