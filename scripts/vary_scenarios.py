"""Run the built-in scenarios with other sizes and products, and print each outcome.

    python scripts/vary_scenarios.py                        # every scenario and variant
    python scripts/vary_scenarios.py kill-one --with 300 consul

A failure can be a true result. `scenarios/README.md` explains those that are known.
"""

import argparse
import os
import signal
from collections import Counter

from swimnomad.errors import UsageError
from swimnomad.scenario.files.shipped import ShippedScenario, shipped_scenarios
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.sweep.grid import NODES_KEY, PRODUCT_KEY, Grid
from swimnomad.tools.sweep.settings import Setting

VARIANTS = ("3", "30", "300", "consul", "nomad", "serf")


def outcome(shipped: ShippedScenario, variant: str) -> tuple[str, str]:
    """Run a scenario with a size or a product, and return the outcome and its reason."""
    setting = Setting(NODES_KEY if variant.isdecimal() else PRODUCT_KEY, (variant,))
    try:
        scenario = Grid(shipped.path, [setting]).scenario(setting.values)
    except UsageError as error:
        return "refused", str(error).replace(str(shipped.path), shipped.name)
    result = run_scenario(scenario, 1, NO_JOURNAL)
    failures = [f"{check.name}: {check.measured}" for check in result.checks if not check.passed]
    return ("failed", failures[0]) if failures else ("passed", "")


def _stop(*_: object) -> None:
    raise TimeoutError


def main() -> None:
    """Run the selected scenarios and variants."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("names", nargs="*", metavar="SCENARIO")
    parser.add_argument("--with", dest="variants", nargs="+", default=VARIANTS)
    parser.add_argument("--cpu-limit", type=float, default=0, help="CPU seconds for each run")
    arguments = parser.parse_args()
    scenarios = [shipped for shipped in shipped_scenarios() if shipped.backends in ("all", "sim")]
    if arguments.names:
        scenarios = [shipped for shipped in scenarios if shipped.name in arguments.names]
    signal.signal(signal.SIGVTALRM, _stop)
    for variant in arguments.variants:
        counts: Counter[str] = Counter()
        for shipped in scenarios:
            signal.setitimer(signal.ITIMER_VIRTUAL, arguments.cpu_limit)
            started = os.times().user
            try:
                status, reason = outcome(shipped, variant)
            except TimeoutError:
                status, reason = "unfinished", ""
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
            counts[status] += 1
            cost = f"({os.times().user - started:.1f} CPU-s)"
            print(status, shipped.name, variant, cost, reason, flush=True)
        print(f"{variant}:", ", ".join(f"{count} {status}" for status, count in counts.items()))


if __name__ == "__main__":
    main()
