"""A region's replicated state, built by applying the Raft log.

Start with `store.py`, which holds the tables. `commands` defines the changes and their encoding,
and `snapshot` serializes the whole state. Nothing here uses randomness, waits or reads a clock, so
the same commands in the same order produce the same state on every server.
"""
