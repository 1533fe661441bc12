"""The Agent API of simulated nodes, and the step `run`, which gives a command the nodes' APIs."""
