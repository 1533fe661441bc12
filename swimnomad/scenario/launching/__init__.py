"""Starts the run of a scenario. Each backend has a `Launcher`, which its capabilities name."""
