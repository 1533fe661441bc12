"""Runs scenarios on real agents, which are controlled and observed over HTTP.

Start with `backend.py`, and `program_backend.py` for other programs. `hosts` and `attach` build on
this package.
"""
