"""Runs `cluster.program`: a Python command, in a child process for each start of a node.

The operating system gives that process its own modules, environment, files and locks, and releases
them when it is killed. The simulator sends it a `Wakeup` and waits for its `Turn`, so only one
process runs at a time.

Starting an interpreter and importing a web framework takes a second. So each child is forked from
a *template*: an interpreter that has already imported those packages whose import did not depend
on the node. The user's own modules are imported at every start.

`process.py` and `template.py` run in the simulator, and `server.py`, `child.py` and `imports.py` in
the template and its children.

A separate `sys.modules` for each node would not cover C extensions, environment variables or locks.
"""
