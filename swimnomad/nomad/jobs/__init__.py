"""Fake jobs: Nomad's job records and events without any workload; see docs/reference/jobs.md.

Start with `scheduler.py`, the leader's loop. `reads.py` and `writes.py` handle the API requests.
"""
