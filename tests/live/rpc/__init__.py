"""Tests of `swimnomad.live.rpc`."""
