"""Drives a gossip core on UDP and TCP sockets.

Start with `endpoint.py`.
"""
