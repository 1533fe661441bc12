"""Many runs of a scenario: seeds, statistics, and comparisons between backends.

Start with `many.py`, which executes them, and `harm.py`, which orders what they show.
"""
