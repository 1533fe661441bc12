"""`swimnomad demo`: run and narrate the `demo` scenario on five real agents."""

import click

from swimnomad.base.platforms import require_unix
from swimnomad.cli.common.options import option
lazy from swimnomad.cli.common.failures import OPERATION_FAILED
lazy from swimnomad.cli.simulate.runs import Runs
lazy from swimnomad.cli.simulate.scenario_file import ScenarioFile
lazy from swimnomad.errors import OperationError, UsageError
lazy from swimnomad.live.cluster.agent_addresses import check_free, is_local, plan_places
lazy from swimnomad.scenario.files.shipped import library_folder

AGENTS = 5
BASES = ("127.0.0.1", "127.0.90.1", "127.0.91.1", "127.0.92.1")
"""Candidate base addresses. The first one whose ports are all free is used."""


@click.command("demo")
@option(
    "--base",
    metavar="IP",
    help="First of five consecutive addresses. [default: the first free range]",
)
def command(*, base: str | None) -> int:
    """Watch five real agents handle a crash, a leave and a rejoin.

    Five agents start on loopback and elect a leader. One is killed and forced to leave, another
    leaves gracefully, and then the killed one rejoins. The demo takes about 20 s and leaves nothing
    running. To run it in simulated time instead, use `swimnomad run demo --narrate`.

    Exit status: 0 if all live agents observe every step and agree on a leader after each one, 1
    otherwise.
    """
    require_unix("the demo on real agents")
    file = ScenarioFile("demo", library_folder() / "demo.yaml")
    runs = Runs([file], "live", narrate=True, base=_free_base(base))
    try:
        status = runs.run_one(1)
    except KeyboardInterrupt:
        click.echo("Interrupted; nothing is left running.")
        return OPERATION_FAILED
    click.echo("Nothing is left running.")
    return status


def _free_base(wanted: str | None) -> str:
    """Return the first base address at which all agents can listen.

    Raises:
        UsageError: If `wanted` is not a valid address.
        OperationError: If no base is free. The message describes the first conflict.
    """
    problems: list[str] = []
    for base in (wanted,) if wanted else filter(is_local, BASES):
        places = plan_places(base, AGENTS)
        try:
            for number, place in enumerate(places, 1):
                check_free(place, f"s{number}")
        except UsageError as error:
            problems.append(str(error))
        else:
            return base
    raise OperationError(problems[0], may_have_happened=False)
