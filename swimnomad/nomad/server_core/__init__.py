"""A server's sans-I/O Raft layer, which connects the Raft node, storage and the state store.

Start with `ConsensusCore`, which both the live agent and the simulator drive.
"""
