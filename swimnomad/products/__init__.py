"""What we know about the products built on memberlist: settings, configuration and log messages.

Each product is defined in its own module and listed in `catalog.py`.

Products and their log messages are data, which the simulator, the tools and `hosts` share.
"""
