"""Membership and failure detection: SWIM with Lifeguard, compatible with memberlist. No I/O.

Start with `node.py`, which routes every input. Then read `probe.py` (failure detection),
`members.py` (which claim about a member wins) and `broadcasts.py` (dissemination).
"""
