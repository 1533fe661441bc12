"""What is stored about the clusters on this machine: their specification, nodes and processes.

Start with `stored.py`. `clusters/places/local` starts and controls the nodes.
"""
