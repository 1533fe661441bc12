"""Tests of `swimnomad.nomad`."""
