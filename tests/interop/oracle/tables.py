"""Prints the rows of the Markdown tables in reproduce/measurements.md."""

from tests.interop.oracle.churn import estimate


def rounded(value):
    return f"{float(f'{value:.3g}'):,g}"


def mean_and_error(values):
    mean, error = estimate(values)
    return f"{rounded(mean)} ± {float(f'{error:.2g}'):g}"


def print_row(*cells):
    print(f"| {' | '.join(cells)} |", flush=True)
