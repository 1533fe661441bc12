"""Agent configuration: loads HCL, JSON and command-line flags into an `AgentConfig`.

Start with `agent.py` for the result and `load.py` for how it is built. `schema.py` lists every
accepted key, and `sockaddr/` evaluates address templates.
"""
