"""Decides where a request is answered: locally, by the leader, by a node or in another region.

Start with `forwarding.py`.
"""
