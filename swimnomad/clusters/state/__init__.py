"""Reads the state of a cluster through the HTTP APIs of its nodes, and never changes it."""
