"""A vectorised model of the gossip layer, for clusters of up to a million members.

It applies the rules of `protocol/swim` to numpy arrays instead of running the protocol core. Read
`cluster.py` first, then `views.py`.
"""
