"""Metrics, profiles and traces in the formats that Nomad's tools read.

Start with `metrics.py`.
"""
