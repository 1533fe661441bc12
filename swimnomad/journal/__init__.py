"""Journals: a log of every input and effect of the protocol cores, for deterministic replay.

Both the simulator and real agents write them. Start with `writer.py` for the format, then
`replay.py`. `versions.py` handles journals from earlier releases.
"""
