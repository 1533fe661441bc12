"""The protocol cores. They do no I/O: `handle(input, now)` returns a list of effects.

Start with `swim/node.py`. `wire` encodes messages, `serf` builds on `swim`, and `raft` is
independent.

A core sees raw bytes and owns every deadline. If drivers framed streams, length checks would exist
twice, and journals would not hold the real bytes. Its randomness is injected, from the operating
system or from the seed of a run.

Functions named `…_untrusted` raise only `MalformedMessage`. Every buffer, queue and table is
bounded.
"""
