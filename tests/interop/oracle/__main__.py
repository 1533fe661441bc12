"""Print the first table of reproduce/measurements.md: `python -m tests.interop.oracle`."""

from tempfile import TemporaryDirectory

from tests.interop.oracle.experiments import COMPARISONS
from tests.interop.oracle.measures import compare
from tests.interop.oracle.runs import build_oracle


def rounded(value):
    return f"{float(f'{value:.3g}'):,g}"


def main():
    print("| Experiment | Figure | memberlist | Simulator | Tolerance |\n|---|---|---|---|---|")
    with TemporaryDirectory() as directory:
        program = build_oracle(directory)
        for name, comparison in COMPARISONS.items():
            title = f"{name}; {comparison.runs} run{'s' * (comparison.runs > 1)}"
            for row in compare(program, comparison):
                tolerance = f"{row.tolerance or 'none'}{'' if row.passes else ', MISSED'}"
                cells = title, row.figure, rounded(row.real), rounded(row.simulated), tolerance
                print(f"| {' | '.join(cells)} |", flush=True)
                title = ""


if __name__ == "__main__":
    main()
