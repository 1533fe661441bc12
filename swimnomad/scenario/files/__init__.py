"""Reading, validating and writing scenario files.

Start with `loader.py`.
"""
