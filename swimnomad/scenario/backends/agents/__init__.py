"""Runs scenarios on real agents, which are controlled and observed over HTTP.

Start with `backend.py`. `hosts` and `attach` build on this package.
"""
