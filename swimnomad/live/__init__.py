"""The live driver: runs the protocol core on real sockets with trio.

Read `gossip/endpoint.py` first, which drives one core, then `agent/agent.py`, which combines it
with Raft, `rpc/` and `http/` into an agent. `cluster/` and `hosts/` run many agents on one machine.
"""
