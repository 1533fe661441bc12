"""Compares an application's gossip on real programs, on `sim` and on the model."""
