"""`swimnomad tune`: find the best gossip settings for a network."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.failures import OPERATION_FAILED, STDOUT, write_json
from swimnomad.cli.common.options import option, positive_seconds
from swimnomad.cli.simulate.engine_options import engine_options, opened_engine
from swimnomad.cli.simulate.kept_runs import cache_option, open_store
from swimnomad.cli.simulate.run import FILE, check_parent, simulator_option

if TYPE_CHECKING:
    from swimnomad.tools.tune.advice import Advice
    from swimnomad.tools.tune.search import SettingsSearch, TuneProgress

FORMATS = ("consul", "memberlist", "serf", "swimnomad")
SEED_MAX = 1_000_000_000
TIME = "10m"


def _input(name: str, metavar: str, text: str) -> Callable[..., Callable[..., object]]:
    """Return an option that can also be set by the key `name` in the YAML file."""
    return option(f"--{name}", name.replace("-", "_"), metavar=metavar, help=text)


@click.command("tune")
@click.argument(
    "file", metavar="[FILE]", required=False, type=click.Path(path_type=Path, dir_okay=False)
)
@_input("members", "N", "Cluster size.")
@_input("latency", "TIME", "One-way latency, such as 80ms or {normal: [80ms, 5ms]}.")
@_input("loss", "RATE", "Packet loss rate, such as 1%.")
@_input("stalls", "FOR/EVERY", "Duration and interval of total network stalls, such as 5s/10m.")
@_input("network", "FILE", "Network description, instead of --latency, --loss and --stalls.")
@_input("detect-within", "TIME", "Target p99 time for all members to detect a crash.")
@option(
    "--false-positives",
    "--false-verdicts",
    "false_verdicts",
    metavar="RATE",
    help="Maximum rate at which live nodes are marked failed, such as 1/month.",
)
@_input("bandwidth", "BYTES", "Maximum idle traffic per member per second, such as 2kB.")
@_input("profile", "lan|wan", "Base profile for all other settings. [default: chosen by latency]")
@option(
    "--format",
    "form",
    type=click.Choice([*FORMATS, "all"]),
    default="consul",
    show_default=True,
    help="Configuration format of the printed settings.",
)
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
    help="Save the recommended and baseline settings to DIR as scenarios for `run`.",
)
@option(
    "--check",
    type=click.Choice(["live", "hosts"]),
    metavar="live|hosts",
    help="Also run both scenarios on real agents and compare them with the simulator.",
)
@simulator_option
@engine_options
@cache_option
@option(
    "--json",
    "json_path",
    type=FILE,
    metavar="FILE",
    callback=check_parent,
    help="Write the result to FILE as JSON; use - for standard output.",
)
def command(
    *,
    file: Path | None,
    form: str,
    limit: float,
    seed: int,
    save: Path | None,
    check: str | None,
    on: str,
    jobs: int | None,
    cluster: str | None,
    cache_dir: Path | None,
    json_path: Path | None,
    **options: str | None,
) -> int:
    """Find the best gossip settings for a network.

    Describe the network and your targets with options, or in a YAML FILE with the same keys. The
    search simulates many candidate settings and gives more runs to the best ones. It reports the
    detection time, false positive rate and traffic per member, and prints settings ready to paste.

    Ctrl-C stops the search and prints the best result so far.

    Exit status: 0 if all targets are met, 1 if one is missed or real agents disagree with the
    simulator, 2 for invalid usage or impossible targets.
    """
    from swimnomad.base.inputs import check_outputs, files_read
    from swimnomad.cli.simulate.tune_files import (
        check_real,
        compare_files,
        make_directory,
        saved,
        saved_path,
    )
    from swimnomad.tools.tune.advice import advice_of
    from swimnomad.tools.tune.limits import check_possible
    from swimnomad.tools.tune.search import SettingsSearch
    from swimnomad.tools.tune.targets import read_targets

    given = {name.replace("_", "-"): text for name, text in options.items() if text is not None}
    with files_read(file) as inputs:
        targets = read_targets(file, given)
    for name in ("recommended", f"profile {targets.profile}"):
        check_outputs(inputs, {"--json": json_path, "--save": save and saved_path(save, name)})
    check_possible(targets)
    if check is not None:
        check_real(targets, check)
    if save is not None:
        make_directory(save)
    start = monotonic()
    store = open_store(cache_dir, "tune")
    was_interrupted = False
    try:
        with opened_engine(jobs, cluster) as engine, _progress(limit) as show:
            search = SettingsSearch(
                targets,
                engine,
                store,
                seed=seed,
                on=on,
                used=lambda: (monotonic() - start) / limit,
                on_progress=lambda progress: show(search, progress),
            )
            try:
                search.run()
            except KeyboardInterrupt:
                was_interrupted = True
    finally:
        if store is not None:
            store.close()
    advice = advice_of(search, was_interrupted=was_interrupted)
    if advice is None:
        click.echo("swimnomad tune: stopped before any result was available", err=True)
        return OPERATION_FAILED
    if json_path != STDOUT:
        _print(advice, form)
    if json_path is not None:
        write_json(advice.to_json(), json_path)
    differs = False
    if save is not None or check is not None:
        with saved(advice, save) as files:
            differs = check is not None and compare_files(files, check, seed)
    return OPERATION_FAILED if advice.recommended.unmet or differs else 0


def _print(advice: Advice, form: str) -> None:
    from swimnomad.cli.common.output import echo_table
    from swimnomad.tools.tune.formats import FORMATS as WRITERS
    from swimnomad.tools.tune.showing import HEADINGS, rows

    echo_table(HEADINGS, rows(advice))
    click.echo()
    for note in advice.notes:
        click.echo(note)
    if advice.state != "complete":
        cause = "Interrupted" if advice.state == "interrupted" else "Time limit reached"
        click.echo(f"{cause}; this is the best result so far.")
    for name in FORMATS if form == "all" else (form,):
        click.echo(f"\n{WRITERS[name](advice.recommended.timings, advice.profile)}", nl=False)


@contextmanager
def _progress(limit: float) -> Iterator[Callable[[SettingsSearch, TuneProgress], None]]:
    """Yield a callback that shows the best result so far, if standard error is a terminal."""
    if not sys.stderr.isatty():
        yield lambda search, progress: None
        return
    from rich.progress import SpinnerColumn, TextColumn
    from rich.table import Column

    from swimnomad.cli.common.progress import progress_bar
    from swimnomad.tools.tune.showing import progress_text

    shown_at, start = 0.0, monotonic()
    text = TextColumn("{task.description}", markup=False, table_column=Column(no_wrap=False))
    with progress_bar(SpinnerColumn(), text) as bar:
        task = bar.add_task("starting")

        def show(search: SettingsSearch, progress: TuneProgress) -> None:
            nonlocal shown_at
            if (now := monotonic()) - shown_at >= 1:
                shown_at = now
                left = max(limit - (now - start), 0)
                bar.update(task, description=progress_text(search, progress, left))

        yield show
