"""Runs a scenario: the loop that owns time, the execution of steps, and the checker.

Start with `runner.py`.
"""
