"""Products built on memberlist: their gossip defaults, settings and configuration syntax.

Each product is defined in its own module and listed in `catalog.py`.
"""
