"""Nomad's use of Serf: identifying, joining and removing servers.

Start with `core.py`.
"""
