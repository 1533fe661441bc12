"""`swimnomad probe`: test every link of a live cluster from one machine."""

import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import click
lazy import trio
lazy from msgspec.structs import replace
lazy from rich.progress import BarColumn, TextColumn, TimeElapsedColumn

from swimnomad.base.output_kinds import PROBE_JSON, PROBE_PAGE, SCENARIO
from swimnomad.base.outputs import STDOUT, Output, check_outputs
from swimnomad.cli.common.attaching import attach_options, attached, refuse_with_attach
from swimnomad.cli.common.escaping import escape_controls
from swimnomad.cli.common.failures import Unwritten
from swimnomad.cli.common.options import option, positive_seconds
from swimnomad.cli.common.output import echo_line, echo_table, echo_wrapped
from swimnomad.cli.simulate.diagnose import PAGE_NAME
from swimnomad.cli.simulate.report_directory import report_file
from swimnomad.cli.simulate.run_options import refuse_stdout
lazy from swimnomad.base.inputs import files_read
lazy from swimnomad.cli.common.progress import progress_bar
lazy from swimnomad.cli.simulate.diagnose_output import echo_findings
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.tools.probe import presentation
lazy from swimnomad.tools.probe.attached import AttachedPool, attached_pools
lazy from swimnomad.tools.probe.presentation import probe_page
lazy from swimnomad.tools.probe.prober import survey_cluster
lazy from swimnomad.tools.probe.request import read_request

if TYPE_CHECKING:
    from swimnomad.tools.probe.result import ProbeResult
    from swimnomad.tools.probe.survey import ClusterSurvey

JSON_NAME = "probe.json"
_PATH = click.Path(path_type=Path, readable=False)


class _ProbedPool(NamedTuple):
    title: str
    result: ProbeResult
    survey: ClusterSurvey


@click.command("probe")
@click.argument("addresses", metavar="[ADDRESS]...", nargs=-1)
@attach_options()
@option(
    "--product",
    metavar="NAME",
    help="Product, such as consul or loki, for its port and transport. [default: detected]",
)
@option(
    "--config",
    type=_PATH,
    metavar="FILE",
    help="The product's configuration, for the port, key, label and join addresses.",
)
@option(
    "--key-file",
    type=_PATH,
    metavar="FILE",
    help="File with the gossip key, or a keyring. "
    "[default: the key in SWIMNOMAD_GOSSIP_KEY, or that of --config]",
)
@option("--label", metavar="LABEL", help="Cluster label. [default: that of --config]")
@option(
    "--only",
    multiple=True,
    metavar="CIDR",
    help="Contact only the members in this network, besides the given addresses. Can be repeated.",
)
@option("--no-peers", is_flag=True, help="Contact only the given addresses.")
@option(
    "--for",
    "duration",
    metavar="TIME",
    callback=positive_seconds,
    help="Repeat the tests for up to 1h, to measure loss, latency and stalls.",
)
@option(
    "--reply-port",
    type=click.IntRange(0, 65_535),
    default=0,
    metavar="PORT",
    help="Local port for replies. Loki, Mimir and Tempo connect to it. [default: any]",
)
@option(
    "--json",
    "json_path",
    type=_PATH,
    metavar="FILE",
    help="Write the findings, members and links to FILE as JSON; use - for standard output.",
)
@option("--report", type=_PATH, metavar="DIR", help=f"Write {PAGE_NAME} and {JSON_NAME} to DIR.")
@option(
    "--save-scenario",
    "scenario",
    type=_PATH,
    callback=refuse_stdout,
    metavar="FILE",
    help="Write the cluster and its measured links to FILE, for `run` and `tune --scenario`.",
)
def command(
    *,
    attach: AttachOptions | None,
    no_peers: bool,
    duration: float | None,
    json_path: Path | None,
    report: Path | None,
    scenario: Path | None,
    **arguments: Any,  # noqa: ANN401 - checked by read_request
) -> None:
    """Test every link of a live cluster from this machine.

    First checks whether this machine could join: DNS, TCP, the key and label, UDP and the packet
    size. Then compares the members' lists, and asks the members to ping each other.

    It never joins and makes no claim about any member. It contacts only the given addresses and
    the members that they list, with at most 200 requests per second.

    ADDRESS is the HOST or HOST:PORT of a member. The default is the join addresses of --config.
    With --attach, the members of a Compose project are tested from inside their network.

    Exit status: 0 if the cluster is healthy, 1 if there are findings or an output file could not
    be written, 2 for invalid usage.
    """
    arguments |= {"peers": not no_peers, "duration": duration or 0.0}
    outputs = [
        Output("--json", json_path, PROBE_JSON),
        Output("--save-scenario", scenario, SCENARIO),
        report_file(report and report / PAGE_NAME, PROBE_PAGE),
        report_file(report and report / JSON_NAME, PROBE_JSON),
    ]
    if attach is None:
        pools = [_probe_addresses(arguments, outputs)]
    else:
        refuse_with_attach("addresses", "config")
        attach = replace(attach, program=arguments["product"] or "")
        pools = _probe_attached(attach, arguments, outputs)
    # The files describe one gossip pool.
    _, result, survey = next((pool for pool in pools if pool.result.findings), pools[0])

    unwritten, written = Unwritten(), []
    document = escape_controls(result.to_json().decode()) + "\n"
    if json_path != STDOUT:
        _echo_pools(pools)
    unwritten.write(json_path, PROBE_JSON, document)
    if scenario is not None and not any(link.acks for link in result.links):
        unwritten.add("no scenario was written: no link between two members could be measured")
    elif scenario is not None and unwritten.write(scenario, SCENARIO, result.to_scenario()):
        written.append(scenario)
    if report is not None:
        unwritten.write(report / JSON_NAME, PROBE_JSON, document, makes_directory=True)
        if unwritten.write(report / PAGE_NAME, PROBE_PAGE, probe_page(result, survey)):
            written.append(report / PAGE_NAME)
    if json_path != STDOUT:
        for path in written:
            click.echo(f"written: {path}")
    unwritten.raise_any()
    if result.findings:
        raise click.exceptions.Exit(1)


def _probe_addresses(arguments: Mapping[str, Any], outputs: Sequence[Output]) -> _ProbedPool:
    from swimnomad.tools.probe.result import ProbeResult

    with files_read() as inputs:
        request = read_request(**arguments)
    check_outputs(inputs, outputs)
    with _progress(request.duration) as progress:
        survey = trio.run(survey_cluster, request, progress)
    return _ProbedPool("", ProbeResult(survey, request), survey)


def _probe_attached(
    attach: AttachOptions, arguments: Mapping[str, Any], outputs: Sequence[Output]
) -> list[_ProbedPool]:
    from swimnomad.tools.probe.result import ProbeResult

    with attached(attach, "read") as running:
        assert running is not None
        with files_read() as inputs:
            pools = attached_pools(running, arguments)
        check_outputs(inputs, outputs)

        async def probe(pool: AttachedPool) -> _ProbedPool:
            with _progress(pool.request.duration) as progress:
                await running.place.join_network(pool.members)
                survey = await survey_cluster(pool.request, progress)
            return _ProbedPool(pool.title, ProbeResult(survey, pool.request), survey)

        return [trio.run(probe, pool) for pool in pools]


def _echo_pools(pools: Sequence[_ProbedPool]) -> None:
    for pool in pools:
        if pool is not pools[0]:
            click.echo()
        if pool.title:
            echo_line(f"Datacenter {pool.title}:")
        _echo_result(pool.result, pool.survey)


def _echo_result(result: ProbeResult, survey: ClusterSurvey) -> None:
    echo_findings(result.findings)
    if not result.findings:
        echo_wrapped(presentation.all_clear(result))
        click.echo()
    if members := presentation.shown_members(result):
        echo_table(presentation.HEADINGS, map(presentation.member_row, members))
        click.echo()
    if rows := presentation.matrix(result):
        width = max(map(len, rows))
        echo_line(" " * (width + 3) + "".join(f"{column:3}" for column in range(1, len(rows) + 1)))
        for row, (name, links) in enumerate(rows.items(), 1):
            marks = (presentation.MARKS[link.status] if link else " " for link in links)
            echo_line(f"{row:2} {name.ljust(width)}  {'  '.join(marks)}".rstrip())
        echo_wrapped(presentation.MATRIX_HINT)
        click.echo()
    for sentence in presentation.coverage(result, survey):
        echo_wrapped(sentence)


@contextmanager
def _progress(duration: float) -> Iterator[Callable[[str], None]]:
    """Yield a callback that shows the current phase, with a bar if the duration is known."""
    if not sys.stderr.isatty():
        yield lambda _: None
        return
    start = time.monotonic()
    with progress_bar(BarColumn(), TimeElapsedColumn(), TextColumn("{task.description}")) as bar:
        task = bar.add_task("", total=duration or None)
        yield lambda phase: bar.update(task, description=phase, completed=time.monotonic() - start)
