"""The Python API that the package's root exports; see docs/how-to/python.md.

Start with `cluster.py`. The files in `generated/` are written by `scripts/python_api.py` from
the classes of the scenario language, so a new step or check needs no code here.
"""
