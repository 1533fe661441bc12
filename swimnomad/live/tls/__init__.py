"""TLS for the RPC and HTTP listeners, and certificate generation.

Start with `contexts.py`, which builds and reloads an agent's SSL contexts. `authority.py` creates
CAs and certificates, and `failures.py` explains handshake errors.
"""
