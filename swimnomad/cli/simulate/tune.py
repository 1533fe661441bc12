"""`swimnomad tune`: find gossip settings for a product and its network."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from time import monotonic

import click
lazy from msgspec.structs import replace
lazy from rich.progress import SpinnerColumn, TextColumn
lazy from rich.table import Column

from swimnomad.base.inputs import files_read
from swimnomad.base.output_kinds import SCENARIO, TUNE_JSON, TUNE_PAGE
from swimnomad.base.outputs import STDOUT, Output, check_outputs
from swimnomad.cli.common.attaching import like_option, read_like
from swimnomad.cli.common.failures import OPERATION_FAILED, Unwritten
from swimnomad.cli.common.options import option, positive_seconds
from swimnomad.cli.simulate.engine_options import (
    cache_option,
    engine_options,
    open_store,
    opened_engine,
)
from swimnomad.cli.simulate.program_options import binary_option
from swimnomad.cli.simulate.run_options import echo_model_limits, output_option, simulator_option
from swimnomad.cli.simulate.scenario_file import ScenarioFile, ScenarioType
lazy from swimnomad.cli.common.interrupts import endings_as_interrupts
lazy from swimnomad.cli.common.output import echo_table, echo_wrapped
lazy from swimnomad.cli.common.progress import progress_bar
lazy from swimnomad.cli.simulate.tune_files import (
    check_real,
    compare_settings,
    save_advice,
    saved_path,
)
lazy from swimnomad.cli.simulate.tune_rollout import tune_rollout
lazy from swimnomad.scenario.spec.capabilities import capabilities
lazy from swimnomad.scenario.steps.rollout import rollout_of
lazy from swimnomad.tools.tune.advice import Advice
lazy from swimnomad.tools.tune.limits import check_possible
lazy from swimnomad.tools.tune.page import advice_page
lazy from swimnomad.tools.tune.search import TuneProgress
lazy from swimnomad.tools.tune.showing import progress_text, table
lazy from swimnomad.tools.tune.targets import Targets, read_targets
lazy from swimnomad.tools.tune.trials import choose_simulator
lazy from swimnomad.tools.tune.tuning import find_settings

LOG_EVERY = 5.0
"""Seconds between progress lines if standard error is not a terminal."""
SEED_MAX = 1_000_000_000
TIME = "10m"
PAGE_NAME = "report.html"


def _input(name: str, metavar: str, text: str) -> Callable[..., Callable[..., object]]:
    """Return an option that can also be set by the key `name` in the YAML file."""
    return option(f"--{name}", name.replace("-", "_"), metavar=metavar, help=text)


@click.command("tune")
@click.argument("file", metavar="[FILE]", required=False, type=click.Path(path_type=Path))
@option(
    "--scenario",
    type=ScenarioType(),
    metavar="FILE",
    help="Take the product, cluster, network and faults from this scenario, and find settings"
    " under which no live node flaps and the leader stays. For a rollout, find a safe procedure.",
)
@like_option
@_input(
    "product",
    "NAME",
    "Product to tune, such as consul, nomad, loki or alertmanager."
    " [default: detected from --current, or consul]",
)
@_input("current", "FILE", "The product's current configuration: HCL, JSON, YAML or flags.")
@_input("members", "N", "Cluster size.")
@_input("latency", "TIME", "One-way latency, such as 80ms or {normal: [80ms, 5ms]}.")
@_input("loss", "RATE", "Packet loss rate, such as 1%.")
@_input("stalls", "FOR/EVERY", "Duration and interval of total network stalls, such as 5s/10m.")
@_input("network", "FILE", "Network description, instead of --latency, --loss and --stalls.")
@_input("detect-within", "TIME", "Target p99 time for all members to detect a crash.")
@_input(
    "false-positives",
    "RATE",
    "Maximum rate at which live nodes are marked failed, such as 1/month.",
)
@_input("bandwidth", "BYTES", "Maximum idle traffic per member per second, such as 2kB.")
@_input("profile", "lan|wan", "Current timing profile, or Consul's pool. [default: the product's]")
@option(
    "--time",
    "limit",
    default=TIME,
    show_default=True,
    callback=positive_seconds,
    metavar="TIME",
    help="Time limit for the search.",
)
@option(
    "--seed",
    type=click.IntRange(0, SEED_MAX),
    default=1,
    show_default=True,
    metavar="N",
    help="Random seed.",
)
@option(
    "--save",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Save the recommended and baseline settings to DIR as scenarios for `run`. Existing"
    " scenarios are never replaced.",
)
@option(
    "--report",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help=f"Write {PAGE_NAME} to DIR, with the answer and a chart of the candidates.",
)
@option(
    "--check",
    type=click.Choice(["live", "hosts"]),
    metavar="live|hosts",
    help="Also run both scenarios on real agents and compare them with the simulator."
    " hosts runs the product itself if it is Consul, Nomad, Serf or Alertmanager.",
)
@binary_option
@simulator_option
@engine_options
@cache_option
@output_option(
    "--json", "json_path", help="Write the result to FILE as JSON; use - for standard output."
)
def command(
    *,
    file: Path | None,
    scenario: ScenarioFile | None,
    like: str | None,
    report: Path | None,
    limit: float,
    seed: int,
    save: Path | None,
    check: str | None,
    binary: str,
    on: str,
    jobs: int | None,
    cluster: str | None,
    cache_dir: Path | None,
    json_path: Path | None,
    **options: str | None,
) -> int:
    """Find the smallest change of settings that meets your targets.

    FILE is the product's current configuration, or a YAML file with the options below as keys. If
    the current settings meet the targets, the answer is to keep them. Otherwise it prints the lines
    to change and their price or, if no settings meet the targets, the trade-off.

    With `--scenario rollout --like TARGET`, it finds the pause between nodes, or the graceful
    leave, with which a rolling restart of your cluster keeps its quorum.

    Ctrl-C or SIGTERM stops the search and prints the best result so far.

    Exit status: 0 if all targets are met, 1 if one is missed or unknown, or if real agents disagree
    with the simulator, 2 for invalid usage or impossible targets.
    """
    given = {name.replace("_", "-"): text for name, text in options.items() if text is not None}
    path = None if scenario is None else scenario.path
    if like is not None and scenario is None:
        raise click.UsageError("--like requires --scenario, for example --scenario rollout")
    likeness = read_like(like)
    with files_read(file, path) as inputs:
        targets = read_targets(file, given, path, likeness)
    page = report and report / PAGE_NAME
    is_rollout = targets.scenario is not None and rollout_of(targets.scenario) is not None
    outputs = [
        Output("--json", json_path, TUNE_JSON),
        Output("--report", page, TUNE_PAGE, makes_directory=True),
    ]
    for name in ("recommended", "current" if is_rollout else targets.baseline):
        kept = save and saved_path(save, name)
        outputs.append(Output("--save", kept, SCENARIO, makes_directory=True))
    check_outputs(inputs, outputs)
    if targets.scenario is not None:
        echo_model_limits([targets.scenario])
    if targets.scenario is not None and is_rollout:
        if file or given or check or binary or capabilities(on).is_approximate:
            raise click.UsageError("a rollout takes no other targets, no --check and no --on model")
        cluster_now = targets.cluster(targets.current, targets.members)
        with opened_engine(jobs, cluster, [targets.scenario]) as engine:
            return tune_rollout(
                replace(targets.scenario, cluster=cluster_now),
                likeness.rolled if likeness else None,
                engine,
                seed=seed,
                limit=limit,
                json_path=json_path,
                page=page,
                save=save,
            )
    check_possible(targets)
    if binary and not (check and capabilities(check).runs_programs):
        raise click.UsageError("--binary requires --check hosts")
    programs = None if check is None else check_real(targets, check, binary)
    store = open_store(cache_dir, "tune")
    with (
        opened_engine(jobs, cluster, (), choose_simulator(targets, on)) as engine,
        endings_as_interrupts(),
        _progress(targets, limit) as show,
    ):
        advice = find_settings(
            targets, engine, store, seed=seed, on=on, time_limit=limit, on_progress=show
        )
    if json_path != STDOUT:
        _print(advice)
    unwritten = Unwritten()
    unwritten.write(json_path, TUNE_JSON, advice.to_json() + b"\n")
    if page and unwritten.write(page, TUNE_PAGE, advice_page(advice), makes_directory=True):
        click.echo(f"\nwritten: {page}", err=True)
    if save is not None:
        save_advice(advice, save, unwritten)
    differs = check and programs and compare_settings(advice, check, seed, programs)
    unwritten.raise_any()
    return OPERATION_FAILED if advice.recommended.unmet or differs else 0


def _print(advice: Advice) -> None:
    for sentence in advice.conclusion:
        echo_wrapped(sentence)
    if advice.conclusion:
        click.echo()
    headings, *rows = table(advice)
    echo_table(headings, rows)
    click.echo()
    for note in advice.notes[len(advice.conclusion) :]:
        echo_wrapped(note)
    if advice.commands:
        click.echo("\nTo repeat a run:")
    for what, words in advice.commands.items():
        click.echo(f"  {words}  # {what}")
    if advice.configuration:
        click.echo(f"\nFor {advice.targets.definition.title}:\n\n{advice.configuration}", nl=False)


@contextmanager
def _progress(targets: Targets, limit: float) -> Iterator[Callable[[TuneProgress], None]]:
    """Yield a callback that shows what is being simulated, on standard error."""
    shown_at = start = monotonic()

    def show(write: Callable[[str], None], every: float, progress: TuneProgress) -> None:
        nonlocal shown_at
        if (now := monotonic()) - shown_at >= every:
            shown_at = now
            write(progress_text(targets, progress, max(limit - (now - start), 0)))

    if not sys.stderr.isatty():
        yield partial(show, lambda text: click.echo(text.replace("\n", "; "), err=True), LOG_EVERY)
        return
    text = TextColumn("{task.description}", markup=False, table_column=Column(no_wrap=False))
    with progress_bar(SpinnerColumn(), text) as bar:
        task = bar.add_task("starting")
        yield partial(show, lambda text: bar.update(task, description=text), 1)
