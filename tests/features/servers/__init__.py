"""Tests of scenarios with Raft servers."""
