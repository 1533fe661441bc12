"""The handlers of Nomad's API operations, one file for each subject.

Start with `server.py`, which dispatches to the others.
"""
