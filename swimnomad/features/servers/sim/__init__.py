"""Simulated Nomad servers: Raft, its disk and its transport in virtual time.

Start with `region.py`, then `server.py`.

They run the same cores as live servers, also for another product, so their journals replay like any
other. Pauses, starvation and clock skew affect a server's whole process.
"""
