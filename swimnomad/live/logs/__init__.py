"""An agent's log: its format, its destinations, and the lines for protocol events.

Start with `log.py`.
"""
