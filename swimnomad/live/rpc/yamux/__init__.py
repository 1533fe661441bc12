"""The yamux stream multiplexer, which carries RPC calls.

Start with `session.py`.
"""
