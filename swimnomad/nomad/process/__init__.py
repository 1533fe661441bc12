"""The services that an agent needs from the process it runs in, and its graceful leave.

Start with `services.py`.
"""
