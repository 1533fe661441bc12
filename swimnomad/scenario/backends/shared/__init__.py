"""Code that several backends use: junk packets, and descriptions of messages.

Start with `message_texts.py`.
"""
