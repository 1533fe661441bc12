"""`swimnomad explore`: search random fault schedules for invariant violations.

Start with `search.py`. `repertoire.py` selects the faults, from which `schedules.py` and
`service_schedules.py` generate schedules. `trial.py` runs one, `shrink.py` reduces a failing one to
a minimal scenario, and `verdict.py` says what the search has shown.
"""
