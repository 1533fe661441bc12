"""The result of a run in words: its summary and its terminal output.

Start with `summary.py`.
"""
