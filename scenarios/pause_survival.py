"""How long can a Consul node be paused before its peers mark it failed?

Run it with `python pause_survival.py`. It writes the first run with a flap to pause.html.
"""

import swimnomad

for seconds in (2, 4, 8, 12, 16, 24):
    sim = swimnomad.Cluster(nodes=20, product="consul", start="converged", seed=7)
    sim.pause("node-3", duration=seconds)
    sim.run(seconds + 10)
    result = sim.result()
    print(f"paused for {seconds:2} s: flaps {result.flaps}, close calls {result.close_calls}")
    if result.flaps:
        sim.report("pause.html")
        break
