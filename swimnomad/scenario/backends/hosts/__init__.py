"""Runs scenarios with each node in its own network namespace.

`backend.py` starts the sandbox. Inside it, `fleet.py` connects the nodes, and `node.py` runs the
program of each.
"""
