"""What nodes can run in place of swimnomad's agent: a Python function, a command or a product."""
