"""Raft consensus among the servers of a region, compatible with hashicorp/raft. No I/O.

Start with `node.py`, which has the state diagram and routes every input. Then read `elections.py`,
and `replication.py` (the leader's side) together with `following.py` (the follower's side).
"""
