"""Tests of the agent configuration."""
