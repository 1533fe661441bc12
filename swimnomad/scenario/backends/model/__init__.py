"""The `model` backend: scenarios on the array-based model of large clusters. See `runner.py`."""
