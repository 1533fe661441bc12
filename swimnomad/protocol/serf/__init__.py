"""Serf on top of the gossip layer: tags, graceful leaves, user events and queries. No I/O.

Start with `node.py`, which routes every input. `members.py` has the member state diagram, and
`membership.py` implements its transitions.
"""
