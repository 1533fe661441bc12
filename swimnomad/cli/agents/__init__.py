"""Commands that run agents, and that create their keys and certificates.

Start with `agent.py`.
"""
