"""Nomad's clients, which do not gossip but send heartbeats to the servers."""
