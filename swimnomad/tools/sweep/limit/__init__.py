"""`swimnomad sweep --limit`: find the value of a key up to which a scenario's checks pass reliably.

Start with `search.py`, which decides what to run. `values.py` lists the candidates, `runs.py`
executes the runs, `results.py` and `text.py` state the answer, and `page.py` renders the report.
"""
