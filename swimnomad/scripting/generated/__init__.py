"""Typed methods for the scenario language, written by `scripts/python_api.py`."""
