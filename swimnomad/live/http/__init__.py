"""The HTTP API on port 4646, as thin handlers over the agent facade.

Read `app.py` first, then `routes.py` and `declared.py`.
"""
