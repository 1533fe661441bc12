"""`swimnomad demo`: the scenario `demo` on five real agents, explained while it runs."""

from __future__ import annotations

import click

from swimnomad.cli.common.options import option

AGENTS = 5
BASES = ("127.0.0.1", "127.0.90.1", "127.0.91.1", "127.0.92.1")
"""Where the agents may listen; the first block with every port free is taken."""


@click.command("demo")
@option("--base", metavar="IP", help="First of five neighbouring addresses. [default: one free]")
def command(*, base: str | None) -> int:
    """Watch five agents notice a crash, a leave and a return.

    Five agents start as processes on loopback and elect a leader. One is killed, then forced out;
    another leaves; the killed one comes back. Every step must be seen by every live agent, and
    there must be a leader after each: exit status 0 if so, 1 if not. Takes about 20 s, and
    leaves nothing running. It is the scenario `demo`: `swimnomad run demo --narrate` runs it in
    virtual time.
    """
    from swimnomad.cli.common.failures import OPERATION_FAILED
    from swimnomad.cli.simulate.run import Runs
    from swimnomad.cli.simulate.scenario_file import ScenarioFile
    from swimnomad.scenario.files.shipped import library_folder

    file = ScenarioFile("demo", library_folder() / "demo.yaml")
    runs = Runs([file], "live", is_told=True, base=_free_base(base))
    try:
        status = runs.run_one(1)
    except KeyboardInterrupt:
        click.echo("Interrupted; nothing is left running.")
        return OPERATION_FAILED
    click.echo("Nothing is left running.")
    return status


def _free_base(wanted: str | None) -> str:
    """The first address from which on all agents can listen.

    Raises:
        UsageError: If `wanted` is no address.
        OperationError: If there is none; says what stands in the way at the first.
    """
    from swimnomad.errors import OperationError, UsageError
    from swimnomad.live.cluster.agent_addresses import check_free, plan_places

    problems: list[str] = []
    for base in (wanted,) if wanted else BASES:
        places = plan_places(base, AGENTS)
        try:
            for number, place in enumerate(places, 1):
                check_free(place, f"s{number}")
        except UsageError as error:
            problems.append(str(error))
        else:
            return base
    raise OperationError(problems[0], may_have_happened=False)
