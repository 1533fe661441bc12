"""Nomad's RPC protocol (port 4647): multiplexed sessions, calls and streaming calls.

Start with `listener.py` for the server side and `pool.py` for the client side. `yamux/`, `calls.py`
and `streaming.py` are sans-I/O state machines; the other modules drive them with trio. `raft/`
carries Raft messages over the same port.
"""
