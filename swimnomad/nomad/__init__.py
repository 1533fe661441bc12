"""The Nomad agent, built on top of gossip and Raft.

Start with `agent.py`, the facade that the HTTP and RPC servers call. `requests` holds the request
handlers, `state` the replicated state, and `duties` the leader's background work.
"""
