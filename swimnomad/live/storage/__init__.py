"""An agent's data directory: its identity, the Raft log, and snapshots.

Start with `raft_directory.py`.
"""
