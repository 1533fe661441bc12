"""Runs the user's application on simulated nodes.

Each node has a process (`process.py`) with its own event loop. Like a protocol core, it only
returns effects, which `scenario/backends/sim/app_cluster.py` executes. A `Simulation` keeps the
effects, so it can simulate a run again without running the application again.
"""
