"""Fake jobs: Nomad's records and events for jobs that no process runs; see docs/jobs.md."""
