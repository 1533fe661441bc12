"""Code that several backends use: junk packets, and descriptions of packets and messages.

Start with `message_texts.py`.
"""
