"""`swimnomad diagnose`: find the cause of gossip trouble in logs."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.attaching import attach_options, attached, refuse_with_attach
from swimnomad.cli.common.failures import STDOUT, Unwritten, write_json
from swimnomad.cli.common.options import option
from swimnomad.cli.common.output import echo_line, escape_json

if TYPE_CHECKING:
    from swimnomad.clusters.places.place import AttachOptions
    from swimnomad.tools.diagnose.diagnosis import Diagnosis
    from swimnomad.tools.diagnose.reading.reader import Progress
    from swimnomad.tools.diagnose.reproduction import Reproduction

PAGE_NAME, JSON_NAME = "report.html", "diagnosis.json"
_PATH = click.Path(path_type=Path, readable=False)


@click.command("diagnose")
@click.argument("paths", metavar="PATH...", type=_PATH, nargs=-1)
@attach_options("program")
@option(
    "--product",
    metavar="NAME",
    help="Product that wrote the logs, such as consul or loki. [default: detected]",
)
@option(
    "--since",
    metavar="TIME",
    help='Ignore lines before this time, such as "2024-03-01 10:00" (UTC unless it has a zone).',
)
@option("--until", metavar="TIME", help="Ignore lines after this time.")
@option(
    "--json",
    "json_path",
    type=_PATH,
    metavar="FILE",
    help="Write the findings to FILE as JSON; use - for standard output.",
)
@option(
    "--report",
    type=_PATH,
    metavar="DIR",
    help=f"Write {PAGE_NAME}, with a timeline and who suspects whom, and {JSON_NAME} to DIR.",
)
@option(
    "--scenario",
    type=_PATH,
    metavar="FILE",
    help="Write the incident to FILE as a scenario, simulate it and compare the symptoms.",
)
@option(
    "--members",
    type=click.IntRange(3, 1000),
    metavar="N",
    help="Cluster size for --scenario. [default: the members named in the logs]",
)
def command(
    *,
    paths: tuple[Path, ...],
    attach: AttachOptions | None,
    product: str | None,
    since: str | None,
    until: str | None,
    json_path: Path | None,
    report: Path | None,
    scenario: Path | None,
    members: int | None,
) -> None:
    """Find the cause of gossip trouble in logs.

    Reads the logs of Consul, Nomad, Serf, Loki, Mimir, Tempo, Alertmanager, Weaviate, Docker Swarm,
    MetalLB or swimnomad, and says which node is at fault, why, what it cost and what to do. Other
    warnings and errors are listed with their meaning. The more nodes' logs it gets, the more
    certain the answer. Nothing is sent anywhere.

    PATH is a log file, a directory, a compressed file, an archive such as those of `consul debug`
    and `nomad operator debug`, or - for standard input. An archive or compressed file may hold up
    to 4 GiB. With --attach, the logs are those of a running cluster.

    Configuration files, Compose files, Helm values and the output of `members` and `list-peers` are
    checked for consistency, with or without logs.

    Exit status: 0 if the logs were analysed, with or without findings, 1 if an output file could
    not be written, 2 for invalid usage or if there is no known message, warning or setting.
    """
    from swimnomad.base.inputs import check_outputs, files_read
    from swimnomad.cli.simulate.diagnose_output import echo_diagnosis, echo_reproduction
    from swimnomad.tools.diagnose.diagnosis import diagnose

    if attach is not None:
        refuse_with_attach("paths")
    elif not paths and sys.stdin.isatty():
        raise click.UsageError("PATH is missing; pass log files, a directory, or - to paste lines")
    if members is not None and scenario is None:
        raise click.UsageError("--members requires --scenario")
    check_targets(json_path, scenario, report)
    with _logs_of(attach) as saved, files_read() as inputs, _progress(paths) as progress:
        diagnosis = diagnose(
            saved or paths or "-", product=product, progress=progress, since=since, until=until
        )
    outputs = output_paths(json_path, scenario, report, JSON_NAME)
    check_outputs(_protected(inputs, paths, diagnosis), outputs)

    unwritten, is_quiet = Unwritten(), json_path == STDOUT
    if not is_quiet:
        echo_diagnosis(diagnosis, suggests_scenario=scenario is None)
    if json_path is not None:
        with unwritten.deferred(json_path):
            write_json(_json(diagnosis), json_path)
    reproduction = None if scenario is None else _reproduce(diagnosis, members, scenario)
    if scenario is not None and reproduction is not None:
        with unwritten.deferred(scenario):
            scenario.write_text(reproduction.yaml, encoding="utf-8")
        if not is_quiet:
            echo_reproduction(reproduction, scenario)
    if report is not None:
        from swimnomad.tools.diagnose.page import diagnosis_page

        with unwritten.deferred(report):
            page = diagnosis_page(diagnosis, reproduction)
            write_report(report, page, JSON_NAME, _json(diagnosis))
            if not is_quiet:
                echo_line(f"written: {report / PAGE_NAME}")
    unwritten.raise_any()


@contextmanager
def _logs_of(attach: AttachOptions | None) -> Iterator[list[Path]]:
    """Yield the logs of an attached cluster as `NODE.log`, in a temporary working directory."""
    with attached(attach, "read") as running:
        if running is None:
            yield []
            return
        with TemporaryDirectory(prefix="swimnomad-") as directory, chdir(directory):
            running.run(lambda: running.place.save_logs(Path(), is_whole=True))
            yield [Path(f"{name}.log") for name in running.roster.nodes]


def check_targets(json_path: Path | None, scenario: Path | None, report: Path | None) -> None:
    """Validate the output paths before a long read."""
    if scenario == STDOUT:
        raise click.BadParameter("expected a file, got -", param_hint="--scenario")
    for name, path in (("--json", json_path), ("--scenario", scenario)):
        if path is not None and path != STDOUT and path.is_dir():
            raise click.BadParameter(f"{path} is a directory; expected a file", param_hint=name)
        if path is not None and not path.parent.is_dir():
            raise click.BadParameter(f"directory {path.parent} does not exist", param_hint=name)
    if report is not None and report.exists() and not report.is_dir():
        raise click.BadParameter(f"{report} is not a directory", param_hint="--report")


def output_paths(
    json_path: Path | None, scenario: Path | None, report: Path | None, json_name: str
) -> dict[str, Path | None]:
    """Return the files that will be written, by the option that names them."""
    outputs = {"--json": json_path, "--scenario": scenario}
    if report is not None:
        outputs |= {"--report": report / PAGE_NAME, f"--report ({json_name})": report / json_name}
    return outputs


def _protected(inputs: set[Path], paths: tuple[Path, ...], diagnosis: Diagnosis) -> list[Path]:
    """Return the inputs that were used. A directory may also hold the output of an earlier run."""
    clusters = [cluster.logs for cluster in diagnosis.clusters]
    files = [file for logs in clusters for log in logs.logs for file in log.files]
    files += [file for logs in clusters for node in logs.nodes for file in node.files]
    used = {path for file in files for path in (Path(file), *Path(file).parents)}
    return [path for path in inputs if path in paths or path in used]


def _json(diagnosis: Diagnosis) -> bytes:

    return escape_json(diagnosis.to_json().decode()).encode()


def _reproduce(diagnosis: Diagnosis, members: int | None, path: Path) -> Reproduction | None:
    from swimnomad.cli.common.progress import run_progress
    from swimnomad.errors import UsageError
    from swimnomad.tools.diagnose.reproduction import reproduce

    cluster, problem = diagnosis.clusters[0], "there is no finding to reproduce"
    if findings := [finding for finding in cluster.findings if not finding.is_stated]:
        try:
            with run_progress(1) as progress:
                progress.set_status("simulating the incident")
                return reproduce(cluster.logs, findings, members, path)
        except UsageError as error:
            problem = str(error)
    echo_line(f"swimnomad: no scenario was written: {problem}", err=True)
    return None


def write_report(directory: Path, page: str, json_name: str, document: bytes) -> None:
    """Write a page and its JSON document to a directory, which is created if necessary."""
    directory.mkdir(parents=True, exist_ok=True)
    (directory / PAGE_NAME).write_text(page, encoding="utf-8", newline="\n")
    write_json(document, directory / json_name)


@contextmanager
def _progress(paths: tuple[Path, ...]) -> Iterator[Progress | None]:
    """Yield a callback that draws a progress bar, or None if it would not be seen or disturb."""
    if not sys.stderr.isatty() or (STDOUT in paths and sys.stdin.isatty()):
        yield None
        return
    from rich.progress import BarColumn, DownloadColumn, TextColumn, TimeRemainingColumn

    from swimnomad.cli.common.progress import progress_bar

    columns = (TextColumn("reading"), BarColumn(), DownloadColumn(), TimeRemainingColumn())
    with progress_bar(*columns) as bar:
        task = bar.add_task("", total=None)
        yield lambda done, total: bar.update(task, completed=done, total=total or None)
