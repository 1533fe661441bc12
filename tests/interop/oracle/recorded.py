"""Stores Serf's figures for the small cases, so that tests can use them without Go."""

import json
from pathlib import Path

from tests.interop.oracle.churn import figures_of
from tests.interop.oracle.churn_cases import SMALL_CASES
from tests.interop.oracle.runs import run_memberlist

PATH = Path(__file__).with_name("serf_figures.json")


def record_figures(program):
    """Run the small cases on Serf, and store each figure's values on one line."""
    blocks = []
    for name, (experiment, count) in SMALL_CASES.items():
        figures = figures_of(experiment, run_memberlist(program, experiment, count))
        lines = [f'    "{figure}": {json.dumps(values)}' for figure, values in figures.items()]
        blocks.append(f'  "{name}": {{\n' + ",\n".join(lines) + "\n  }")
    PATH.write_text("{\n" + ",\n".join(blocks) + "\n}\n")


def recorded_figures(name):
    """Return Serf's values of each figure in a small case, one for each run."""
    return json.loads(PATH.read_text())[name]
