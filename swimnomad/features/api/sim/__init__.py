"""The Agent API of simulated nodes: the real HTTP application and facade, in virtual time.

Start with `api.py`, which needs no socket. `listeners.py` adds real ports.
"""
