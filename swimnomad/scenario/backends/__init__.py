"""The backends that run scenarios, one package each.

Start with `sim/backend.py`. All of them implement `scenario/steps/base/backend.py`, and declare
their features in `scenario/spec/capabilities.py`.

Who starts a cluster is separate from who drives it: `live` and `compose` start one, and then use
the places of `--attach`.
"""
