"""Types and interfaces shared by the Nomad packages: Raft, remote calls and errors.

Start with `raft_api.py`.
"""
