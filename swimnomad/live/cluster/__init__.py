"""Starts and controls a cluster of agent processes on this machine.

Start with `local.py`.
"""
