"""Does a cluster recover if a node crashes during a rolling upgrade on a lossy network?

Run it with `python upgrade_with_crash.py`. It saves the run as upgrade.yaml, for `swimnomad run`.
"""

from swimnomad import Cluster, checks, steps

sim = Cluster(zones={"a": 3, "b": 3}, name="upgrade", network={"loss": "2%"}, seed=1)

sim.rolling(
    [steps.leave("each"), steps.restart("each", after="5s")],
    target="a",
    wait=checks.status("a", "alive"),
    background=True,
)
sim.run("3s")

sim.kill("b-3")
print(sim.expect(checks.detected(), within="30s").measured)

sim.run("30s")
sim.restart("b-3")
print(sim.expect(checks.converged(), within="1m").measured)
sim.expect(checks.false_positives(0))

for member in sim.members("b-3"):
    print(f"{member.name:8} {member.address:16} {member.status}")
sim.save("upgrade.yaml")
