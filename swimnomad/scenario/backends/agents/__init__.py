"""Runs scenarios on real agents, which are controlled and observed over HTTP.

Start with `backend.py`. `live`, `hosts`, `compose` and `attach` each give it a fleet.
"""
