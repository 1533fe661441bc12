"""Fake jobs: Nomad's job records and events without any workload; see docs/reference/jobs.md."""
