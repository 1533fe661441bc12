"""Derive network descriptions from measurements of a real network.

Start with `measurement.py`, the result type, and `files.py`, which detects the format of a file.
The sources are network coordinates (`agents.py`, `consul.py`), ping and fping output (`ping.py`,
`runs.py`, `losses.py`), mtr reports (`mtr.py`) and packet captures (`capture.py`).
"""
