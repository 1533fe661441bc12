"""Request routing: to the local server, the leader, a client node or another region.

Start with `forwarding.py`.
"""
