"""Commands that run scenarios and analyze their results.

Start with `run.py`.
"""
