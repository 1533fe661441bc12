"""TCP and UDP for applications.

Sockets and their buffers belong to the process (`table.py`). Ports and connections belong to the
world (`ports.py`), so their timers also run while the process is paused. The two exchange only the
values in `messages.py`, so a process can be a child process, or be replayed.
"""
