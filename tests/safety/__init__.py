"""Tests of what SECURITY.md promises, and of safe use as a library."""
