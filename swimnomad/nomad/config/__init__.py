"""From HCL, JSON and flags to `AgentConfig`; defaults, and what `/v1/agent/self` shows of it."""
