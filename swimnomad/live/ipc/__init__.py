"""Serf's agent RPC (port 7373), which serves the `serf` CLI and other Serf clients.

Start with `session.py`, which handles one connection and dispatches to `commands.py` and
`streams.py`. `codec.py` and `records.py` define the wire format.
"""
