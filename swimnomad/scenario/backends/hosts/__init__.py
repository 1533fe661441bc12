"""Runs scenarios with each agent in its own network namespace.

Start with `backend.py`.
"""
