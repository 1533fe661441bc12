"""`swimnomad sweep`: simulate a scenario over a grid of settings and compare the results.

Start with `sweep.py`. `grid.py` builds the combinations, `store.py` caches results, and `page.py`
renders the report. The measures are in `tools/batch`.
"""
