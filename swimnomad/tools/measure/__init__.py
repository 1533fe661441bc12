"""Derive network descriptions from measurements of a real network.

Start with `finding.py`, the result type. The sources are network coordinates (`agents.py`), `ping`
output (`ping.py` and `losses.py`) and packet captures (`capture.py`).
"""
