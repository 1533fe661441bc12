"""Assembles one agent process from its gossip, Raft, RPC and HTTP parts.

Start with `agent.py`.
"""
