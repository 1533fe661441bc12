"""Raft's messages over the RPC port.

Start with `transport.py`.
"""
