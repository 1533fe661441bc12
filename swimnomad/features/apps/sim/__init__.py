"""Runs the user's Python code on simulated nodes, by simulating its operating system.

Each node has a process (`process.py`) with threads, a clock, sockets and signals, to which `hooks`
leads the standard library. It runs either an async `function` inside the simulator, or a `program`
in a child process. Like a protocol core, it only returns effects, which
`scenario/backends/sim/app_cluster.py` executes. A `Cluster` keeps the effects, so it can
simulate a run again without running the user's code again.
"""
