"""Runs the user's Python code on simulated nodes, by simulating its operating system.

Each node has a process (`process.py`) with threads, a clock, sockets and signals, to which `hooks`
leads the standard library. It runs either an async `function` inside the simulator, or a `program`
in a child process. Like a protocol core, it only returns effects, which
`features/apps/processes/turns.py` executes. A `Cluster` keeps the effects, so it can
simulate a run again without running the user's code again.

The event loops are not simulated: stock asyncio and trio run on top.

An exception that the code catches is seen where it is revealed: in `logging`, in `traceback`, in
printing, and in tasks and jobs that nothing awaits. Tracing every `raise` would be slow, and would
blame libraries that use assertions for control flow.
"""
