"""Tests of `swimnomad run`."""
