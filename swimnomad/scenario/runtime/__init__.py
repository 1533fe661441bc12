"""Runtime support for steps and checks: the backend interface and the observed facts.

Start with `kinds.py` for the base classes of steps and checks, then `facts.py`.
"""
