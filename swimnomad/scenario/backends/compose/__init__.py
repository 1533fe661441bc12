"""Runs scenarios in containers, in a temporary Compose project.

Start with `backend.py`.
"""
