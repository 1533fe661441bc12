"""Runs scenarios with each node in its own network namespace.

`backend.py` starts the sandbox. Inside it, `program_backend.py` observes the nodes, `fleet.py`
connects them, and `node.py` runs the program of each.
"""
