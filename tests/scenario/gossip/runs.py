"""Runs short scenarios for the tests of events, tags, keys and queues."""

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario


def scenario_text(cluster, *steps, seconds=None, expect=()):
    """Return a scenario file. The cluster, each step and each check are YAML mappings' contents."""

    def sequence(items):
        return ", ".join(f"{{{item}}}" for item in items)

    duration = f"duration: {seconds}s" if seconds else ""
    return f"""
cluster: {{{cluster}}}
steps: [{sequence(steps)}]
expect: [{sequence(expect)}]
{duration}
"""


def run(cluster, *steps, seconds=None, expect=(), seed=1, on="sim", **options):
    text = scenario_text(cluster, *steps, seconds=seconds, expect=expect)
    return run_scenario(load_text(text, on), seed, RunOptions(on=on, has_journal=False, **options))


def converged(nodes, product="serf", more=""):
    return f"nodes: {nodes}, product: {product}, start: converged, {more}"


def burst(times, every="5ms", size=190):
    """Return a step in which node-1 sends `deploy` events with payloads of `size` bytes."""
    event = f"event: {{name: deploy, target: node-1, payload: {'x' * size}}}"
    return f"repeat: {{times: {times}, every: {every}, steps: [{{{event}}}]}}"


def text_of(result):
    return " ".join(result.summary)
