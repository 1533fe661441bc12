"""Shared options, output and error handling for commands.

Start with `options.py`.
"""
