"""Print the oracle's tables in reproduce/measurements.md: `python -m tests.interop.oracle`."""

import argparse
from tempfile import TemporaryDirectory

from tests.interop.oracle import churn
from tests.interop.oracle.churn_cases import CASES
from tests.interop.oracle.experiments import COMPARISONS
from tests.interop.oracle.measures import compare
from tests.interop.oracle.recorded import record_figures
from tests.interop.oracle.runs import build_oracle, run_memberlist, run_simulator
from tests.interop.oracle.tables import mean_and_error, print_row, rounded
from tests.interop.oracle.updates import print_updates


def print_faults(program):
    print("| Experiment | Figure | memberlist | Simulator | Tolerance |\n|---|---|---|---|---|")
    for name, comparison in COMPARISONS.items():
        title = f"{name}; {comparison.runs} run{'s' * (comparison.runs > 1)}"
        for row in compare(program, comparison):
            tolerance = f"{row.tolerance or 'none'}{'' if row.passes else ', MISSED'}"
            print_row(title, row.figure, rounded(row.real), rounded(row.simulated), tolerance)
            title = ""


def print_churn(program):
    print("| Experiment | Figure | Serf | Simulator | Agreement |\n|---|---|---|---|---|")
    for name, (experiment, count) in CASES.items():
        real = churn.figures_of(experiment, run_memberlist(program, experiment, count))
        simulated = churn.figures_of(experiment, run_simulator(experiment, count))
        title = f"{name}; {count} runs"
        for row in churn.rows_of(real, simulated):
            if any(row.real) or any(row.simulated):
                sides = map(mean_and_error, (row.real, row.simulated))
                print_row(title, row.figure, *sides, row.agreement or "**differs**")
                title = ""


def main():
    actions = {
        "faults": print_faults,
        "churn": print_churn,
        "updates": print_updates,
        "record": record_figures,
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "action",
        nargs="?",
        choices=actions,
        default="faults",
        help="The table to print, or `record` to store the real figures for the small cases.",
    )
    action = actions[parser.parse_args().action]
    with TemporaryDirectory() as directory:
        action(build_oracle(directory))


if __name__ == "__main__":
    main()
