"""Tests of the SWIM protocol core."""
