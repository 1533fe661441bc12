"""A server's background work: bootstrapping its region, and maintaining it as leader.

Start with `node.py`, which combines the rules in `bootstrap`, `reconcile`, `autopilot` and
`heartbeats`. All of it is sans-I/O: it takes inputs and the current time, and returns effects.
"""
