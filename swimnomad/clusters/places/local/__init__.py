"""The clusters of `cluster up`: agent processes, or one process that simulates them.

Start with `base.py`.
"""
