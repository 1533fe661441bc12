"""Nomad's clients, which do not gossip but send heartbeats to the servers.

They are kept apart from the members, in the simulator and in the facts of a run, so that no code
for membership has to know them.
"""
