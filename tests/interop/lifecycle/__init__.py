"""Compares the API of our servers with that of real Nomad while servers fail, leave and join."""
