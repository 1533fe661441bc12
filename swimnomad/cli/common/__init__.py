"""Options, output and error handling that several commands share.

Start with `options.py`.
"""
