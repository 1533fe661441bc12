"""Finds running clusters, observes them, and injects and undoes faults.

Start with `cluster.py`, which joins the three parts: a place (`places/`), a survey of what its
nodes say (`survey.py`), and the faults with their ledger (`faults.py`).

`Faults` changes a `ControlledPlace`. A plain `Place` has no method that changes anything.
"""
