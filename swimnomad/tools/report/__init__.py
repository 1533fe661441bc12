"""Record what happens in a run, and render it as an HTML report.

Start with `record.py`, the file format. `recorder.py` writes records of scenario runs,
`following.py` records a running cluster, and `page.py` and `overview.py` render the reports.
"""
