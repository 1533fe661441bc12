"""The events of a run, and the state that follows from them.

Start with `events.py`, then `facts.py`.
"""
