"""The events of a run, and the state that follows from them, in one module per topic.

Start with `stream.py`, then `facts.py`.
"""
