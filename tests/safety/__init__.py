"""Tests of the guarantees in SECURITY.md and of safe library use."""
