"""Tests of `swimnomad.live`."""
