"""The places where a cluster can run. `place.py` has the interface, and `catalog.py` lists them.

The local cluster is a place too: the `cluster` commands, `--attach local` and the `live` backend
all use `LocalPlace`. A `ProcessPlace` sends signals, and a `SimulatedPlace` sends requests to one
simulator. `StoredCluster` is only the state file and the processes in it, which is all that
`cluster down` and `cluster logs` need.
"""
