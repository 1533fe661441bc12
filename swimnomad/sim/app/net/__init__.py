"""TCP and UDP for applications.

Sockets and their buffers belong to the process (`table.py`). Ports and connections
belong to the world (`ports.py`). The two exchange only the values in `messages.py`, so a recorded
process can continue in a world that was simulated again.
"""
