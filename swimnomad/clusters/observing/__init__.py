"""Turns what real agents report into the events of a cluster.

Start with `observer.py`. It does no I/O: a run on real agents and `discovery.py` both feed it, from
the sources in this package.
"""
