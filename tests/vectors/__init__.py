"""Tests against recorded traffic of real agents."""
