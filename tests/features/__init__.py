"""Tests of the features. Those of applications are in `tests/apps`."""
