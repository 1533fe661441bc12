"""A client agent: its node registration, its heartbeats and its list of servers.

Start with `node.py`.
"""
