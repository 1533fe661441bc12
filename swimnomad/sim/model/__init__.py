"""A model of the gossip layer, for clusters of up to a million members.

It applies the rules of `protocol/swim` to arrays instead of running the protocol core. Read
`cluster.py` first, then `loops/`. No other package imports Numba.

This is a second implementation of the gossip rules. After changing a rule in one, change the other,
delete `exact.json` and `storms.json` in `reproduce/scale`, and run `python -m reproduce.scale`.
"""
