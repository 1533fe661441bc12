"""Emulates separate hosts on one Linux machine, with network namespaces and kernel-level faults.

Read `network.py` first, then `isolation.py`.
"""
