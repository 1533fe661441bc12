"""Tools built on scenarios: reports, the lab, sweeps, tuning, measurement and fault search.

Start with `report/record.py`, the format that the report and the lab share.
"""
