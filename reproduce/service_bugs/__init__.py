"""Measures how many of ten ordinary bugs in small services `swimnomad explore` finds.

The bugs and their workloads were written before the first search. Do not adjust them to a result.
"""
