"""Formats the result of a run as a summary and as terminal output.

Start with `summary.py`.
"""
