"""Raft servers in scenarios: their leaders, their peers, and the writes of their clients."""
