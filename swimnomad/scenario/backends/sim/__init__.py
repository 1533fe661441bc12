"""Runs scenarios on the exact simulator, in virtual time.

Start with `backend.py`.
"""
