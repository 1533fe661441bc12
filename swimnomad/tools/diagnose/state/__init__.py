"""Decides whether a running cluster is healthy, and plans its repair.

A diagnosis has four steps, which `assessment.py` runs in order:

1. `model` folds the readings into one state of each cluster.
2. `invariants` checks that state, and `problems.py` groups the violations by their cause.
3. `planning` searches for safe sequences of actions that restore the invariants.
4. `rendering.py` turns problems and plans into sentences and commands.

Violations and repair actions carry their own wording. There are no rules for known faults, because
it is no proof of health that none of them has fired.
"""
