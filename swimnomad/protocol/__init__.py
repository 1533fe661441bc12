"""The protocol cores. They do no I/O: `handle(input, now)` returns a list of effects.

Start with `swim/node.py`. `wire` encodes messages, `serf` builds on `swim`, and `raft` is
independent.
"""
