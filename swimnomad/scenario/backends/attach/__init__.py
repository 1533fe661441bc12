"""Drives a cluster that is already running: that of `cluster up`, or a Compose project.

Start with `target.py`. `fleet.py` injects faults and undoes them, with `local.py` and
`containers.py` for the two kinds of cluster. The `live` and `compose` backends start a cluster of
their own, and then use the same fleets.
"""
