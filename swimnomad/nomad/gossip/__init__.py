"""Nomad's use of Serf: which members are servers, and how they join and are removed.

Start with `core.py`.
"""
