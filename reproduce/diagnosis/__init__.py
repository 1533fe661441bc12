"""Measures how often `swimnomad diagnose` is right; see docs/explanation/diagnosis.md."""
