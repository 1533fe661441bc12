"""Types and interfaces that the other Nomad packages share: Raft, remote calls and errors.

Start with `raft_api.py`.
"""
