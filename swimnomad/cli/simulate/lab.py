"""`swimnomad lab`: an interactive cluster in the browser."""

import click
lazy import trio

from swimnomad.base.platforms import require_unix
from swimnomad.cli.common.attaching import (
    attach_options,
    attached,
    described,
    echo_cluster,
    echo_notes,
    like_option,
    read_like,
    refuse_with_attach,
)
from swimnomad.cli.common.options import option
from swimnomad.cli.simulate.hash_seed import fix_hash_seed
from swimnomad.cli.simulate.program_options import ProgramChoice, allow_commands_option, app_options
from swimnomad.cli.simulate.scenario_file import ScenarioFile, ScenarioType
from swimnomad.scenario.spec.quantities import SEED_MAX
lazy from swimnomad.base.names import Address, ip_of_host
lazy from swimnomad.cli.common.interrupts import cancelled_by_signals
lazy from swimnomad.cli.simulate.report import open_address
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.errors import UsageError
lazy from swimnomad.scenario.files.like import Likeness
lazy from swimnomad.scenario.files.loader import check_scenario, load_attached, load_scenario
lazy from swimnomad.scenario.spec.capabilities import ATTACHED, capabilities
lazy from swimnomad.scenario.spec.initial_conditions import AttachedCluster
lazy from swimnomad.scenario.spec.network import NetworkSpec
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.lab.run import run_lab
lazy from swimnomad.tools.lab.settings import plain_scenario

PORT = 4700
PORT_MAX = 65_535
NODES = 20
PROFILES = ("lan", "wan", "local", "nomad", "paper")


@click.command("lab")
@click.argument("file", metavar="[SCENARIO]", type=ScenarioType(), required=False)
@option(
    "-n",
    "--nodes",
    type=click.IntRange(1),
    metavar="N",
    help=f"Number of nodes. [default: {NODES}]",
)
@option(
    "--on",
    "backend",
    type=click.Choice(["sim", "live"]),
    default="sim",
    show_default=True,
    help="Backend: the simulator, or real agents on this machine.",
)
@attach_options("program", "key_file", "keep_faults", shared=("allow_commands",))
@like_option
@allow_commands_option
@app_options
@option(
    "--seed",
    type=click.IntRange(0, SEED_MAX),
    default=1,
    show_default=True,
    metavar="N",
    help="Random seed.",
)
@option("--product", metavar="NAME", help="Product whose gossip settings apply, such as consul.")
@option(
    "--profile",
    type=click.Choice(PROFILES),
    help="Gossip timing profile. [default: the product's, or local]",
)
@option(
    "--port",
    type=click.IntRange(0, PORT_MAX),
    default=PORT,
    show_default=True,
    metavar="N",
    help="HTTP port; 0 picks a free one.",
)
@option(
    "--bind",
    default="127.0.0.1",
    show_default=True,
    metavar="IP",
    help="Address to listen on.",
)
@option("--open/--no-open", "open_browser", default=True, help="Open the page in a browser.")
def command(
    *,
    file: ScenarioFile | None,
    nodes: int | None,
    backend: str,
    attach: AttachOptions | None,
    like: str | None,
    allow_commands: bool,
    app: str,
    app_members: str,
    seed: int,
    product: str | None,
    profile: str | None,
    port: int,
    bind: str,
    open_browser: bool,
) -> None:
    """Inject faults in the browser and watch the cluster react.

    SCENARIO is a file, or a name listed by `swimnomad scenarios`. Its steps run automatically, and
    you can add your own faults. Without it, the lab starts with a healthy cluster. With --attach,
    the buttons act on your running cluster, and the lab also shows the faults of other runs. Press
    Ctrl-C to stop.
    """
    ip_of_host(bind)
    if attach is not None:
        refuse_with_attach("nodes", "backend", "product", "profile", "like", "app", "app_members")
        backend = ATTACHED
    programs = ProgramChoice(allow_commands=allow_commands, app=app, app_members=app_members)
    programs.check_backends(backend)
    if like is not None and (nodes or product or profile or not capabilities(backend).is_simulated):
        raise click.UsageError(
            "--like cannot be combined with --nodes, --product, --profile or --on"
        )

    async def show(url: str) -> None:
        click.echo(f"The lab is running at {url}\nPress Ctrl-C to stop it.")
        if not capabilities(backend).is_simulated:
            click.echo("Real agents: time cannot be paused or rewound, and packets are not shown.")
        if open_browser:  # Use a thread: launching a browser can block while it waits for the page.
            await trio.to_thread.run_sync(open_address, url, "the lab", abandon_on_cancel=True)

    async def main() -> None:
        async with cancelled_by_signals():
            await run_lab(scenario, backend, seed, Address(bind, port), show, running)

    with attached(attach, "watch", file.path if file else None) as running:
        if running is not None and file is not None:  # Its steps start at once, as in a run.
            running.run(running.take_control)
        found = described(running)
        scenario = (
            _attached_scenario(file, found)
            if found
            else programs.apply(
                _like_scenario(file, likeness)
                if (likeness := read_like(like))
                else _scenario(file, nodes, product, profile, backend)
            )
        )
        fix_hash_seed([scenario], [file.path] if file else [])
        echo_notes(scenario)
        if not capabilities(backend).is_simulated:
            require_unix("the lab on real agents")
            echo_cluster(backend, found)
        trio.run(main)


def _attached_scenario(file: ScenarioFile | None, found: AttachedCluster) -> Scenario:
    if file is not None:
        return load_attached(file.path, found)
    return Scenario("lab", "", found.cluster, NetworkSpec(), steps=(), expect=(), attached=found)


def _like_scenario(file: ScenarioFile | None, like: Likeness) -> Scenario:
    if file is not None:
        return ProgramChoice().load(file.path, "sim", like=like)
    scenario = Scenario("lab", "", like.cluster, NetworkSpec(), (), (), notes=like.notes)
    check_scenario(scenario)
    return scenario


def _scenario(
    file: ScenarioFile | None,
    nodes: int | None,
    product: str | None,
    profile: str | None,
    backend: str,
) -> Scenario:
    """Load the scenario file, or build a healthy cluster from the options if there is none.

    Raises:
        ConfigError: If the file is invalid or the backend does not support the cluster.
        UsageError: If `nodes`, `product` or `profile` is combined with a file.
    """
    if file is None:
        return plain_scenario(nodes or NODES, profile, backend, product or "")
    if product is not None:
        raise UsageError("--product cannot be combined with a scenario; set cluster.product in it")
    if nodes is not None or profile is not None:
        raise UsageError(
            "--nodes and --profile cannot be combined with a scenario, which sets both"
        )
    return load_scenario(file.path, backend)
