"""The base classes of steps and checks, and what they can use: the backend and the faults.

A step can wait for a check, so both base classes are here. Start with `step.py` and `check.py`.
"""
