"""Find the cause of gossip trouble in logs (`swimnomad diagnose`).

`reading` turns files into the `Logs` of `model`, and the rules turn those into findings.
"""
