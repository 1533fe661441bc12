"""Find the cause of trouble in logs, or in a running cluster (`swimnomad diagnose`).

`reading` turns files into the `Logs` of `model`, and the rules turn those into findings.
`state` does the same for the answers of a cluster's HTTP APIs.
"""
