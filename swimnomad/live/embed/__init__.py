"""One real Serf member inside the user's program: `swimnomad.join`.

Start with `api.py`. `session.py` runs a `SerfNode` on a `GossipEndpoint` in the thread of
`thread.py`, so that a busy application does not delay its acks. Results return through futures,
and events through `backlog.py`.
"""
