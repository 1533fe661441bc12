"""Scenarios: faults to inject into a cluster and checks on the outcome, on any backend.

Start with `run.py`, the public entry point, then `running/runner.py`.
"""
