"""The places where a scenario can run, one package for each.

Start with `sim/backend.py`. All of them implement `scenario/runtime/backend.py`.
"""
