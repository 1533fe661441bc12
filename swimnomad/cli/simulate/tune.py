"""`swimnomad tune`: the best gossip settings for a network, with the evidence."""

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
from swimnomad.cli.simulate.kept_runs import keep_option, open_store
from swimnomad.cli.simulate.run import FILE, check_parent, simulator_option

if TYPE_CHECKING:
    from swimnomad.tools.tune.advice import Advice
    from swimnomad.tools.tune.search import SettingsSearch, TuneProgress

FORMATS = ("consul", "memberlist", "serf", "swimnomad")
SEED_MAX = 1_000_000_000
TIME = "10m"


def _wish(name: str, metavar: str, text: str) -> Callable[..., Callable[..., object]]:
    """An option that a file of wishes may also have as a key."""
    return option(f"--{name}", name.replace("-", "_"), metavar=metavar, help=text)


@click.command("tune")
@click.argument(
    "file", metavar="[FILE]", required=False, type=click.Path(path_type=Path, dir_okay=False)
)
@_wish("members", "N", "Members of the cluster.")
@_wish("latency", "TIME", "One way between two members, as 80ms or {normal: [80ms, 5ms]}.")
@_wish("loss", "SHARE", "Lost packets, as 1%.")
@_wish("stalls", "FOR/EVERY", "How long and how often no packets get through at all, as 5s/10m.")
@_wish("network", "FILE", "A description of the network, in place of these three.")
@_wish("detect-within", "TIME", "All should know of a crash by then, in 99 of 100 cases.")
@_wish("false-verdicts", "RATE", "How often living members may be declared failed, as 1/month.")
@_wish("bandwidth", "BYTES", "What a member may send a second while nothing happens, as 2kB.")
@_wish("profile", "lan|wan", "What all other settings are taken from. [default: by the latency]")
@option(
    "--format",
    "form",
    type=click.Choice([*FORMATS, "all"]),
    default="consul",
    show_default=True,
    help="Whose settings to print.",
)
@option(
    "--time",
    "limit",
    default=TIME,
    show_default=True,
    callback=positive_seconds,
    metavar="TIME",
    help="Answer after this time at the latest.",
)
@option(
    "--seed",
    type=click.IntRange(0, SEED_MAX),
    default=1,
    show_default=True,
    metavar="N",
    help="What chance is drawn from.",
)
@option(
    "--save",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Write the recommended settings and the profile's there, as scenarios for `run`.",
)
@option(
    "--check",
    type=click.Choice(["live", "hosts"]),
    metavar="live|hosts",
    help="Run these scenarios on real agents as well, and compare them with the simulator.",
)
@simulator_option
@engine_options
@keep_option
@option(
    "--json",
    "json_path",
    type=FILE,
    metavar="FILE",
    callback=check_parent,
    help="Write the answer as one JSON object; - prints it instead.",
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
    keep: Path | None,
    json_path: Path | None,
    **options: str | None,
) -> int:
    """Find the best gossip settings for a network.

    Wishes come from options or from a YAML FILE with the same keys. Many settings are simulated in
    this network, the best of them more often. The answer says how soon crashes are known, how often
    living members are declared failed and what a member sends, and has the settings ready to paste.

    Ctrl-C ends the search; the best so far is printed. Exit status: 0 all wishes are met, 1 not
    all, or real agents differ, 2 the usage is wrong or the wishes are impossible.
    """
    from swimnomad.base.inputs import check_outputs, files_read
    from swimnomad.cli.simulate.tune_files import (
        check_real,
        compare_files,
        make_folder,
        saved,
        saved_path,
    )
    from swimnomad.tools.tune.advice import advice_of
    from swimnomad.tools.tune.limits import check_possible
    from swimnomad.tools.tune.search import SettingsSearch
    from swimnomad.tools.tune.wishes import read_wishes

    given = {name.replace("_", "-"): text for name, text in options.items() if text is not None}
    with files_read(file) as inputs:
        wishes = read_wishes(file, given)
    for name in ("recommended", f"profile {wishes.profile}"):
        check_outputs(inputs, {"--json": json_path, "--save": save and saved_path(save, name)})
    check_possible(wishes)
    if check is not None:
        check_real(wishes, check)
    if save is not None:
        make_folder(save)
    start = monotonic()
    store = open_store(keep, "tune")
    was_interrupted = False
    try:
        with opened_engine(jobs, cluster) as engine, _progress(limit) as tell:
            search = SettingsSearch(
                wishes,
                engine,
                store,
                seed=seed,
                on=on,
                used=lambda: (monotonic() - start) / limit,
                tell=lambda progress: tell(search, progress),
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
        click.echo("swimnomad tune: ended before anything was known", err=True)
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
        click.echo(f"The search is not finished: {advice.state}.")
    for name in FORMATS if form == "all" else (form,):
        click.echo(f"\n{WRITERS[name](advice.recommended.timings, advice.profile)}", nl=False)


@contextmanager
def _progress(limit: float) -> Iterator[Callable[[SettingsSearch, TuneProgress], None]]:
    """The best so far, on a terminal; nothing elsewhere."""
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

        def tell(search: SettingsSearch, progress: TuneProgress) -> None:
            nonlocal shown_at
            if (now := monotonic()) - shown_at >= 1:
                shown_at = now
                left = max(limit - (now - start), 0)
                bar.update(task, description=progress_text(search, progress, left))

        yield tell
