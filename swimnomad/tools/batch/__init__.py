"""Many runs of a scenario: seeds, statistics, and comparisons between backends.

Start with `many.py`.
"""
