"""The Raft transport over the RPC port, wire-compatible with HashiCorp's Raft library.

Start with `transport.py`.
"""
