"""Samples the running agent for the pprof endpoints.

Start with `profiler.py`.
"""
