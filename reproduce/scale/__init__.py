"""The model of large clusters, compared with the exact simulator: `python -m reproduce.scale`."""
