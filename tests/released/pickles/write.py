"""Pickle the public objects of the swimnomad in the working directory.

Usage, in a checkout of a release: python -c "$(cat PATH/write.py)" > PATH/VERSION.pickle
"""

import pickle
import sys

import swimnomad
from swimnomad import checks, steps

sim = swimnomad.Simulation(5, raft=True, start="ready")
sim.pause("node-2", duration="20s")
sim.run("40s")
objects = {
    "step": sim.kill("node-3"),
    "check": sim.expect(checks.detected(), within="60s"),
    "members": sim.members("node-1"),
    "nodes": sim.nodes,
    "events": sim.events("leader"),
    "result": sim.result(),
    "specs": (checks.status("node-1", "alive"), steps.kill("node-4")),
    "sweep": swimnomad.sweep("kill-one", {"cluster.nodes": [4, 5]}, seeds=2, jobs=1),
}
try:
    sim.expect(checks.status("node-3", "alive"))
except swimnomad.ExpectationFailed as error:
    objects["error"] = error
pickle.dump(objects, sys.stdout.buffer)
