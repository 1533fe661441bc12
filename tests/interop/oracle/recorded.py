"""Stores the real figures for the small cases, so that tests can use them without Go."""

import json
from pathlib import Path

from tests.interop.oracle import updates
from tests.interop.oracle.churn import figures_of
from tests.interop.oracle.churn_cases import SMALL_CASES
from tests.interop.oracle.runs import run_memberlist

PATH = Path(__file__).with_name("serf_figures.json")
UPDATES_PATH = Path(__file__).with_name("update_figures.json")


def record_figures(program):
    """Run the small cases on Serf and on memberlist, and store their figures."""
    churn = {
        name: figures_of(experiment, run_memberlist(program, experiment, count))
        for name, (experiment, count) in SMALL_CASES.items()
    }
    _store(PATH, churn)
    record_updates(program)


def record_updates(program):
    """Run the small cases with updates on memberlist, and store their figures."""
    cases = updates.SMALL_CASES.items()
    _store(
        UPDATES_PATH, {name: updates.memberlist_figures(program, one, 10) for name, one in cases}
    )


def _store(path, cases):
    """Write each figure's values on one line."""
    blocks = []
    for name, figures in cases.items():
        lines = [f'    "{figure}": {json.dumps(values)}' for figure, values in figures.items()]
        blocks.append(f'  "{name}": {{\n' + ",\n".join(lines) + "\n  }")
    path.write_text("{\n" + ",\n".join(blocks) + "\n}\n")


def recorded_figures(name, path=PATH):
    """Return the real values of each figure in a small case, one for each run."""
    return json.loads(path.read_text())[name]
