"""Handlers for Nomad's API operations, grouped by topic.

Start with `server.py`, which dispatches to the others.
"""
