"""Docker: its command line (`engine.py`), and helper containers that reach into a network."""
