"""Compares the simulator's verdicts about products with those of the real programs."""
