"""Services that the host process provides to an agent, and graceful leave.

Start with `services.py`.
"""
