"""Commands for running agents and creating their keys and certificates.

Start with `agent.py`.
"""
