"""Compares the views of a running cluster's nodes, and says how to repair it.

Start with `assessment.py`. It applies the rules in `splits`, `quorum`, `servers`, `membership` and
`rings` to each reading, and keeps the findings that last.
"""
