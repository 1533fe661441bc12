"""Utilities that every layer uses: addresses, durations, link faults and text decoding.

Start with `names.py`, which defines the value types that the other packages share.
"""
