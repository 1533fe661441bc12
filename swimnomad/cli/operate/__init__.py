"""Commands that query or change a running cluster over its HTTP API.

Start with `members.py`.
"""
