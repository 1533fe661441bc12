"""The logs of simulated runs."""

from collections import defaultdict

from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario


def logs_of(cluster, steps, duration, seed=1):
    """Simulate a scenario, and return the text of each node's log by its file name."""
    lines = defaultdict(list)
    text = f"cluster: {{{cluster}}}\nduration: {duration}\nsteps: [{steps}]"
    logs = NodeLogs(lambda node, line: lines[f"{node}.log"].append(line))
    run_scenario(load_text(text, source="test"), seed, RunOptions(has_journal=False, logs=logs))
    return {path: "\n".join(own) for path, own in lines.items()}
