"""Tests of journal writing and replay."""
