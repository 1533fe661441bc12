"""Tests of `swimnomad.testing`."""
