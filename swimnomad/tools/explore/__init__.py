"""`swimnomad explore`: search random fault schedules for invariant violations.

Start with `search.py`. `schedules.py` generates the schedules, `trial.py` runs one, and
`shrink.py` reduces a failing schedule to a minimal scenario.
"""
