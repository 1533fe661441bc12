"""Helpers for running on trio: timers, queues, time slices, signals and subprocesses.

Start with `inbox.py`.
"""
