"""Adapts a `RunningCluster` to scenarios: `describe.py` for the loader, `backend.py` for a run."""
