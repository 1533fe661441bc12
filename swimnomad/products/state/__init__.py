"""The state that each product's HTTP API reports, and the commands that repair it.

`views.py` has the records that all products share, and `api.py` the interface to their APIs.
"""
