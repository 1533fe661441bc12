"""One real Serf member inside the user's program: `swimnomad.join`.

Start with `api.py`. `session.py` has the member's logic, which the simulator shares.
`socket_session.py` runs it in the thread of `thread.py`, so that a busy application does not delay
its acks. Results return through futures, and events through `backlog.py`.
"""
