"""Serf's agent RPC on port 7373, for the `serf` command line and other clients of Serf agents."""
