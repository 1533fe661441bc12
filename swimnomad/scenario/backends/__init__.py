"""The backends that run scenarios, one package each.

Start with `sim/backend.py`. All of them implement `scenario/steps/base/backend.py`, and declare
their features in `scenario/spec/capabilities.py`.
"""
