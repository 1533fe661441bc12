"""Reads the parts of a scenario file that name the user's own code. Start with `names.py`."""
