"""The `model` backend: scenarios on the model of large clusters. Start with `backend.py`."""
